# shellcheck shell=bash
# Starts bucket.py at $store as process 9, and points the AWS variables at it. Sourced after lib.sh.
unset "${!AWS_@}"
store=http://127.0.0.1:$((PORT + 50))
python3 "$CHECKOUT/Tests/EndToEnd/bucket.py" $((PORT + 50)) here-1 KEY SECRET &
# shellcheck disable=SC2034 # lib.sh ends these processes
PID[9]=$!
export AWS_REGION=here-1 AWS_ENDPOINT_URL=$store AWS_ACCESS_KEY_ID=KEY AWS_SECRET_ACCESS_KEY=SECRET
