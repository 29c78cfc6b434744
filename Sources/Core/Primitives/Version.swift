/// The version of this build.
public let parleyVersion = "0.4.0"
