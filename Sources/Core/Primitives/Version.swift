/// The version of this build.
public let parleyVersion = "0.5.0"
