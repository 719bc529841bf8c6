# shellcheck shell=bash
# Part of .ci/run: runs steps, and reports what became of each.

# The table is printed however the script ends.
begin_table() {
    scratch=$(mktemp -d) background='' left_out=0
    touch "$scratch"/{table,skipped,test-times}
    trap print_table EXIT
    trap 'exit 130' INT TERM
}

# add_row RESULT SECONDS PROCESSOR_SECONDS NAME
add_row() { printf '%-9s %7s %9s  %s\n' "$@" >>"$scratch/table"; }

count_rows() { grep -c "^$1" "$scratch/table" || true; }

# has_failed [NAME]: whether that step has failed, or any step.
# shellcheck disable=SC2120
has_failed() { [ "$(count_rows "FAILED.*${1:-}")" != 0 ]; }

# step NAME COMMAND…: a check that this machine cannot run prints "skipped: " and the reason. Its step has then not passed.
step() {
    local name=$1 result=passed status=0 TIMEFORMAT='%0R %0U %0S' log real user system skipped limit=(timeout --kill-after 10)
    shift
    log=$(mktemp -p "$scratch")
    # Otherwise Ctrl-C would not reach the command.
    if [ -t 1 ] || [ $BASHPID != $$ ]; then limit+=(--foreground); fi
    printf '\n== %s: %s\n' "$name" "$*"
    # shellcheck disable=SC2016
    { time "${limit[@]}" "$STEP_LIMIT" bash -o pipefail -c '"$@" 2>&1 | tee "$0"' "$log" "$@"; } 2>"$log.time" || status=$?
    read -r real user system < <(tail -n 1 "$log.time")
    skipped=$(grep -aoP '^(test .*?)?\K[Ss]kipped: .*' "$log" | tee -a "$scratch/skipped" | wc -l) || true
    if [ "$skipped" != 0 ]; then result=skipped name+=" (checks that could not run: $skipped)"; fi
    if [ $status != 0 ]; then result=FAILED; fi
    if [ $status = 124 ]; then name+=" (stopped after $STEP_LIMIT)"; fi
    printf '== %s: %s after %d s\n' "$name" $result "$real"
    add_row $result "$real" $((user + system)) "$name"
}

# leave_out NAME NUMBER_OF_TESTS REASON
leave_out() {
    add_row "left out" '' '' "$1 ($2): $3"
    left_out=$((left_out + $2))
}

# in_background FUNCTION: runs it in a process group that can be ended as one, and goes on after a failure in it.
in_background() {
    set -m
    { "$1" || true; } >"$scratch/background" 2>&1 &
    background=$!
    set +m
}

await_background() {
    [ -n "$background" ] || return 0
    wait "$background"
    background=
    cat "$scratch/background"
}

print_table() {
    local status=$? verdict=Passed
    [ -z "$background" ] || kill -- "-$background" 2>/dev/null || true
    if [ $status != 0 ] || has_failed; then verdict=FAILED; fi
    if [ -s "$scratch/test-times" ]; then printf '\nThe slowest tests with real processes, in seconds:\n'; fi
    sort -rn "$scratch/test-times" | sed -n 1,10p
    printf '\n%-9s %7s %9s  %s\n' result seconds processor step
    cat "$scratch/table" "$scratch/skipped"
    echo "$verdict in $SECONDS s. Steps: $(count_rows passed) passed, $(count_rows FAILED) failed." \
        "Checks: $(wc -l <"$scratch/skipped") skipped, $left_out left out."
    rm -r "$scratch"
}
