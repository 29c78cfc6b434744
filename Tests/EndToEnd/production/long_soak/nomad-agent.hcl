log_level            = "info"
disable_update_check = true

client {
  cpu_total_compute = 2000
  options = {
    # These would contact cloud metadata addresses.
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean"
    "driver.allowlist"     = "raw_exec"
  }
}
