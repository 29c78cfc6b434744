# Hosts for the cluster in compose.yaml; --scale sets their number. Run `parley members remove` before lowering it.
services:
  host:
    image: parley:dev
    restart: unless-stopped
    stop_grace_period: 15s
    mem_limit: 1g
    pids_limit: 2048
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    depends_on: [n1, n2, n3]
    # The container's DNS name, unlike its host name, stays the same when Compose recreates it.
    entrypoint:
      - sh
      - -c
      - |
        name=$$(getent -s dns hosts "$$(hostname -i)" | awk '{sub(/\..*/, "", $$2); print $$2}')
        exec parley serve --name "$$name" --advertise "http://$$name:7070" --as host
    environment:
      PARLEY_JOIN: http://n1:7070,http://n2:7070,http://n3:7070
    volumes: ["/var/lib/parley"]
