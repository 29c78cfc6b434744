# Three nodes on one machine: curl http://127.0.0.1:7071/leader (the others are on ports 7072 and 7073).
# They have no authentication, so their ports are published only on loopback. secure.yaml runs a secured cluster.
name: parley
x-node: &node
  image: parley:dev
  build:
    context: ..
    dockerfile: docker/Dockerfile
  restart: unless-stopped
  stop_grace_period: 20s
  mem_limit: 1g
  pids_limit: 2048
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}
x-settings: &settings
  PARLEY_CLUSTER: n1=http://n1:7070,n2=http://n2:7070,n3=http://n3:7070
  PARLEY_ALLOW_INSECURE: "true"
services:
  n1:
    <<: *node
    environment:
      <<: *settings
      PARLEY_NAME: n1
      PARLEY_ADVERTISE: http://127.0.0.1:7071
    ports: ["127.0.0.1:7071:7070"]
    volumes: ["n1:/var/lib/parley"]
  n2:
    <<: *node
    environment:
      <<: *settings
      PARLEY_NAME: n2
      PARLEY_ADVERTISE: http://127.0.0.1:7072
    ports: ["127.0.0.1:7072:7070"]
    volumes: ["n2:/var/lib/parley"]
  n3:
    <<: *node
    environment:
      <<: *settings
      PARLEY_NAME: n3
      PARLEY_ADVERTISE: http://127.0.0.1:7073
    ports: ["127.0.0.1:7073:7070"]
    volumes: ["n3:/var/lib/parley"]
volumes:
  n1:
  n2:
  n3:
