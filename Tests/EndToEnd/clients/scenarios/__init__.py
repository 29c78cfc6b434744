"""The scenarios that every client library must pass, by topic."""
