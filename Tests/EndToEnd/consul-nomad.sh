#!/usr/bin/env bash
# Nomad deploys, checks and removes a service and renders a template, while Parley's leaders are killed. It runs in a private
# network, and without the fingerprinters that contact cloud metadata addresses. CONSUL_TOOLS names a directory with bin/nomad.
CONSUL_TOOLS=${CONSUL_TOOLS:-$(bash "$(dirname "$0")/../../.ci/tool" nomad)} || exit
# shellcheck source=Tests/EndToEnd/regressions/namespace.sh
. "$(dirname "$0")/regressions/namespace.sh"
# shellcheck source=Tests/EndToEnd/consul-lib.sh
. "$(dirname "$0")/consul-lib.sh"
export PATH=$PATH:$CONSUL_TOOLS/bin NOMAD_ADDR=http://127.0.0.1:4646 CHECKPOINT_DISABLE=1
up() { start_consul "$1" --check-networks 127.0.0.0/8 --consul-trusted-proxies 127.0.0.9; }
for i in $NODES; do up "$i"; done
wait_ready
start_consul_proxy 4 127.0.0.9

cat >"$WORK/agent.hcl" <<END
data_dir = "$WORK/nomad"
log_level = "info"
disable_update_check = true
consul { address = "$(consul_address 4)" }
client {
  cpu_total_compute = 2000
  options = {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean"
    "driver.allowlist" = "raw_exec"
  }
}
END
mkdir "$WORK/site"
touch "$WORK/site/health"
cat >"$WORK/web.hcl" <<END
job "web" {
  update { min_healthy_time = "1s" }
  group "web" {
    network {
      port "http" { static = $((PORT + 60)) }
    }
    service {
      name = "web"
      port = "http"
      check {
        type = "http"
        path = "/health"
        interval = "1s"
        timeout = "2s"
      }
    }
    task "web" {
      driver = "raw_exec"
      config {
        command = "$(command -v python3)"
        args = ["-m", "http.server", "-b", "127.0.0.1", "-d", "$WORK/site", "$((PORT + 60))"]
      }
      template {
        data = "{{ key \"greeting\" }}{{ range service \"web\" }} {{ .Address }}:{{ .Port }}{{ end }}"
        destination = "local/rendered"
        change_mode = "noop"
      }
    }
  }
}
END
nomad agent -dev -config "$WORK/agent.hcl" >"$WORK/nomad.log" 2>&1 &
# shellcheck disable=SC2034 # lib.sh ends these processes
PID["nomad"]=$!

passing() { v1 4 "health/service/$1?passing" | jq length; }
rendered() { cat "$WORK"/nomad/alloc/*/web/local/rendered 2>/dev/null; }
deployment() { get "$NOMAD_ADDR/v1/job/web/deployment" | jq -r .Status; }
kill_leader() {
    if [ -n "${killed:-}" ]; then up "$killed"; fi
    wait_ready
    killed=$(leader)
    end KILL "$killed"
}

check "Nomad registers its own client, whose check passes" within 90 prints 1 passing nomad-client
same "the template's key is written" true "$(v1_put 4 kv/greeting hello)"
check "a job is submitted" nomad job run -detach "$WORK/web.hcl"
kill_leader
check "its deployment becomes healthy" within 90 prints successful deployment
check "the template has the key and the instance" within 60 prints "hello 127.0.0.1:$((PORT + 60))" rendered
kill_leader
rm "$WORK/site/health"
check "the key changes" within 30 prints true v1_put 4 kv/greeting bye
check "the template follows the key and the failed check" within 60 prints bye rendered
kill_leader
check "the job is stopped" nomad job stop -detach web
check "its service is removed" within 90 prints '[]' v1 4 catalog/service/web
check "no request was refused as unsupported" no_match -E 'response code: (400|501)' "$WORK/nomad.log"
end INT nomad
