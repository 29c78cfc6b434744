/// The version of this build.
public let parleyVersion = "0.6.0"
