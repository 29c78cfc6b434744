# Three hosts for the cluster in compose.yaml. To add one, copy a service and its volume under a new name.
# Run `parley members remove` before deleting one. Do not use --scale: a namespace may exist only on the hosts, so each
# needs a name and a volume of its own that outlast `docker compose down`.
name: parley
x-host: &host
  image: parley:dev
  restart: unless-stopped
  stop_grace_period: 20s
  mem_limit: 1g
  pids_limit: 2048
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  depends_on: [n1, n2, n3]
x-join: &join
  PARLEY_JOIN: http://n1:7070,http://n2:7070,http://n3:7070
  PARLEY_AS: host
  PARLEY_ALLOW_INSECURE: "true"
services:
  host1:
    <<: *host
    environment:
      <<: *join
      PARLEY_NAME: host1
      PARLEY_ADVERTISE: http://host1:7070
    volumes: ["host1:/var/lib/parley"]
  host2:
    <<: *host
    environment:
      <<: *join
      PARLEY_NAME: host2
      PARLEY_ADVERTISE: http://host2:7070
    volumes: ["host2:/var/lib/parley"]
  host3:
    <<: *host
    environment:
      <<: *join
      PARLEY_NAME: host3
      PARLEY_ADVERTISE: http://host3:7070
    volumes: ["host3:/var/lib/parley"]
volumes:
  host1:
  host2:
  host3:
