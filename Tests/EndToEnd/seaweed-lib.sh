# shellcheck shell=bash
# SeaweedFS on loopback, with TLS, credentials and the bucket `backups`. Sourced after lib.sh.
# WEED names the program; without it, micromamba installs it.
s3() { get --cacert "$AWS_CA_BUNDLE" --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@" 2>/dev/null; }

start_seaweed() { # sets the AWS_ variables, and PID[9]
    local certs=$WORK/s3-certs
    WEED=${WEED:-$(tool seaweedfs)/bin/weed}
    "$PARLEY_BIN" certs "$certs" --node s3=127.0.0.1 >/dev/null
    unset "${!AWS_@}"
    export AWS_CA_BUNDLE=$certs/ca.crt AWS_ENDPOINT_URL=https://127.0.0.1:$((PORT + 16))
    export AWS_ACCESS_KEY_ID=parley AWS_SECRET_ACCESS_KEY=test-secret
    mkdir "$WORK/weed"
    jq -n '{identities: [{name: "parley", credentials: [{accessKey: env.AWS_ACCESS_KEY_ID, secretKey: env.AWS_SECRET_ACCESS_KEY}],
        actions: ["Admin", "Read", "Write", "List"]}]}' >"$WORK/s3.json"
    "$WEED" server -dir "$WORK/weed" -ip 127.0.0.1 -ip.bind 127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB 1024 -volume.max 30 \
        -master.port $((PORT + 10)) -master.port.grpc $((PORT + 11)) -volume.port $((PORT + 12)) -volume.port.grpc $((PORT + 13)) \
        -filer.port $((PORT + 14)) -filer.port.grpc $((PORT + 15)) -filer.localSocket "$WORK/filer.sock" \
        -s3 -s3.ip.bind 127.0.0.1 -s3.port $((PORT + 16)) -s3.port.grpc $((PORT + 17)) -s3.port.iceberg 0 -s3.localSocket "$WORK/s3.sock" \
        -s3.config "$WORK/s3.json" -s3.cert.file "$certs/s3.crt" -s3.key.file "$certs/s3.key" >"$WORK/weed.log" 2>&1 &
    # shellcheck disable=SC2034 # lib.sh ends the process
    PID[9]=$!
    check "SeaweedFS has a bucket" within 90 s3 -X PUT "$AWS_ENDPOINT_URL/backups"
}
