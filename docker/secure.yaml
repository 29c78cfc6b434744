# Three nodes with TLS and authentication on one machine. They can run alongside those of compose.yaml:
#   docker compose -f docker/secure.yaml up -d
#   s1() { docker compose -f docker/secure.yaml exec -T s1 parley "$@"; }
#   s1 ca --secret-file /run/parley/secret >ca.crt && export PARLEY_AUTH_TOKEN=$(s1 token create --ttl 24h)
#   curl --cacert ca.crt -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" https://127.0.0.1:7081/leader
# The others are on ports 7082 and 7083. In a node's container, `parley` has the secret, and so acts as root.
name: parley-secure
x-image: &image
  image: parley:dev
  build:
    context: ..
    dockerfile: docker/Dockerfile
  read_only: true
  security_opt: ["no-new-privileges:true"]
x-node: &node
  <<: *image
  restart: unless-stopped
  stop_grace_period: 20s
  mem_limit: 1g
  pids_limit: 2048
  cap_drop: [ALL]
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}
  depends_on:
    secret: {condition: service_completed_successfully}
x-settings: &settings
  PARLEY_CLUSTER: s1=https://s1:7070,s2=https://s2:7070,s3=https://s3:7070
  PARLEY_SECRET_FILE: /run/parley/secret
  PARLEY_ENDPOINTS: https://127.0.0.1:7070
services:
  # Creates the cluster's secret, once.
  secret:
    <<: *image
    user: "0"
    healthcheck: {disable: true}
    entrypoint: ["sh", "-ec"]
    command:
      - |
        [ -s /run/parley/secret ] || parley secret >/run/parley/secret
        chown 970:970 /run/parley/secret
    volumes: ["secret:/run/parley"]
  s1:
    <<: *node
    environment:
      <<: *settings
      PARLEY_NAME: s1
      PARLEY_ADVERTISE: https://127.0.0.1:7081
    ports: ["127.0.0.1:7081:7070"]
    volumes: ["s1:/var/lib/parley", "secret:/run/parley:ro"]
  s2:
    <<: *node
    environment:
      <<: *settings
      PARLEY_NAME: s2
      PARLEY_ADVERTISE: https://127.0.0.1:7082
    ports: ["127.0.0.1:7082:7070"]
    volumes: ["s2:/var/lib/parley", "secret:/run/parley:ro"]
  s3:
    <<: *node
    environment:
      <<: *settings
      PARLEY_NAME: s3
      PARLEY_ADVERTISE: https://127.0.0.1:7083
    ports: ["127.0.0.1:7083:7070"]
    volumes: ["s3:/var/lib/parley", "secret:/run/parley:ro"]
volumes:
  secret:
  s1:
  s2:
  s3:
