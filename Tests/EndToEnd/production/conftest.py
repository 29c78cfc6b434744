pytest_plugins = ["fixture.plugin"]
