# shellcheck shell=bash
# Follows a guide while numbers go through a gateway. Sourced after lib/run.sh, never run.
# The script sets `guide`, the URL `values`, `write_token`, and `count`, the last number so far. The guide defines `token`.
# shellcheck disable=SC2154

# documented HEADING: runs the commands below that heading, as the sed script `adaptation` changes them.
documented() {
    local commands
    # shellcheck disable=SC2016 # for sed
    commands=$(sed -n "/^#* $1\$/,/^\`\`\`\$/p" "$guide" | sed -e '1,/^```sh$/d' -e '$d' -e "${adaptation-}")
    [[ $commands ]] || fail "the guide has no commands below '$1'"
    note "$1"
    eval "$commands" </dev/null
}

# post FIRST LAST: submits these numbers, and retries as the gateway's guide says.
post() {
    seq -f '{"value":"%.0f"}' "$1" "$2" | curl -fsS --max-time 30 --retry 20 --retry-delay 1 --retry-all-errors -o /dev/null \
        -H "Authorization: Bearer $write_token" -H 'Content-Type: application/x-ndjson' --data-binary @- \
        "$values?producer=500&sequence=$(($1 - 1))"
}

# check WHEN: one more value marks the end, so that a repeated one cannot hide behind it.
check() {
    count=$((count + 1))
    post $count $count
    { echo hello; seq $count; } >"$RESULTS/expected"
    curl -fsS --max-time 60 -H "Authorization: Bearer $(token read)" "$values?limit=$((count + 1))" |
        sed -n 's/.*"value":"\([^"]*\)".*/\1/p' >"$RESULTS/read"
    cmp "$RESULTS/expected" "$RESULTS/read" || fail "the order is wrong $1"
    say "$((count + 1)) values, each once, $1"
}

# under_load WHAT COMMAND...
under_load() {
    rm -f "$RESULTS/enough"
    (
        until [[ -e $RESULTS/enough ]]; do
            post $((count + 1)) $((count + 10))
            echo $((count += 10)) >"$RESULTS/count"
            sleep "${pause:-0.1}"
        done
    ) &
    local feeder=$!
    "${@:2}"
    touch "$RESULTS/enough"
    wait $feeder || fail "the gateway took no values during $1"
    count=$(<"$RESULTS/count")
    check "after $1"
}
