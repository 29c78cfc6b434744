/// The version of this build.
public let parleyVersion = "0.3.0"
