# Three nodes with TLS and authentication on one machine. They can run alongside those of compose.yaml:
#   docker compose -f docker/secure.yaml up -d
#   show() { docker compose -f docker/secure.yaml run --rm -T users "cat /authority/$1"; }
#   show ca.crt >ca.crt && export PARLEY_AUTH_TOKEN=$(show root.token)
#   curl --cacert ca.crt -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" https://127.0.0.1:7081/leader
# The others are on ports 7082 and 7083. --cacert alone does not authenticate a client.
# Each `up` renews the nodes' certificates, which are valid for 825 days.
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
    certificates: {condition: service_completed_successfully}
x-settings: &settings
  PARLEY_CLUSTER: s1=https://s1:7070,s2=https://s2:7070,s3=https://s3:7070
  PARLEY_TLS_CERT: /var/lib/parley/tls/node.crt
  PARLEY_TLS_KEY: /var/lib/parley/tls/node.key
  PARLEY_TLS_CLIENT_CA: /var/lib/parley/tls/ca.crt
  PARLEY_ENDPOINTS: https://127.0.0.1:7070
  PARLEY_CA: /var/lib/parley/tls/ca.crt
services:
  # Creates the CA, whose private key no node can read, and issues a certificate to each node.
  certificates:
    <<: *image
    user: "0"
    healthcheck: {disable: true}
    entrypoint: ["sh", "-ec"]
    command:
      - |
        hosts=127.0.0.1,localhost
        parley certs /authority --renew --node s1=s1,$$hosts --node s2=s2,$$hosts --node s3=s3,$$hosts \
          --client root
        for node in s1 s2 s3; do
          mkdir -p /$$node/tls
          cp /authority/ca.crt /$$node/tls/
          cp /authority/$$node.crt /$$node/tls/node.crt
          cp /authority/$$node.key /$$node/tls/node.key
          chown 970:970 /$$node /$$node/tls /$$node/tls/*
        done
        chown -R 970:970 /authority
    volumes: ["authority:/authority", "s1:/s1", "s2:/s2", "s3:/s3"]
  s1:
    <<: *node
    environment:
      <<: *settings
      PARLEY_NAME: s1
      PARLEY_ADVERTISE: https://127.0.0.1:7081
    ports: ["127.0.0.1:7081:7070"]
    volumes: ["s1:/var/lib/parley"]
  s2:
    <<: *node
    environment:
      <<: *settings
      PARLEY_NAME: s2
      PARLEY_ADVERTISE: https://127.0.0.1:7082
    ports: ["127.0.0.1:7082:7070"]
    volumes: ["s2:/var/lib/parley"]
  s3:
    <<: *node
    environment:
      <<: *settings
      PARLEY_NAME: s3
      PARLEY_ADVERTISE: https://127.0.0.1:7083
    ports: ["127.0.0.1:7083:7070"]
    volumes: ["s3:/var/lib/parley"]
  # Creates the first administrator, root, and enables authentication.
  users:
    <<: *image
    restart: on-failure
    healthcheck: {disable: true}
    cap_drop: [ALL]
    entrypoint: ["sh", "-ec"]
    command:
      - |
        [ -s /authority/root.token ] || parley auth bootstrap --token-file /authority/root.token
        parley auth enable --token-file /authority/root.token
    environment:
      PARLEY_ENDPOINTS: https://s1:7070,https://s2:7070,https://s3:7070
      PARLEY_CA: /authority/ca.crt
      PARLEY_CLIENT_CERT: /authority/root.crt
      PARLEY_CLIENT_KEY: /authority/root.key
      PARLEY_TIMEOUT: 60s
    volumes: ["authority:/authority"]
    depends_on:
      certificates: {condition: service_completed_successfully}
      s1: {condition: service_healthy}
      s2: {condition: service_healthy}
      s3: {condition: service_healthy}
volumes:
  authority:
  s1:
  s2:
  s3:
