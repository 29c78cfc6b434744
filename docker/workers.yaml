# Workers for the cluster in compose.yaml; --scale sets their number. Each runs worker.sh, which needs only curl.
name: parley
services:
  worker:
    image: parley:dev
    restart: unless-stopped
    entrypoint: ["sh", "/worker.sh"]
    healthcheck: {disable: true}
    stop_signal: SIGKILL
    mem_limit: 64m
    environment:
      NODES: http://n1:7070 http://n2:7070 http://n3:7070
    volumes: ["./worker.sh:/worker.sh:ro"]
