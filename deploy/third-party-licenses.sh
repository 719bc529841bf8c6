#!/usr/bin/env bash
# Prints the licences and notices of the third-party code that the waymark binary contains, as those licences require of anyone
# who distributes it. Run it after a build, which downloads the sources.
#
# third-party-licenses.sh TARGET: TARGET is the Rust target of the binary, such as x86_64-unknown-linux-gnu.
set -euo pipefail
cd "$(dirname "$0")/.."
target=${1:?Usage: deploy/third-party-licenses.sh TARGET}

heading() { printf '\n==== %s ====\n' "$*"; }

# print_files DIRECTORY: the search is deep enough for the C libraries that some crates bundle.
print_files() {
    local file
    find "$1" -maxdepth 4 -type f ! -name '*.rs' \
        '(' -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' -o -ipath '*/licenses/*' ')' -printf '%P\n' |
        sort | while read -r file; do
        printf '\n-- %s --\n\n' "$file"
        cat "$1/$file"
    done
}

crates=$(cargo tree --locked --package waymark-node --target "$target" --edges normal,no-proc-macro --prefix none --no-dedupe \
    --format '{p}|{l}|{r}' | grep --invert-match '^waymark' | sort --unique)

echo "Waymark contains the following third-party software. Some crates publish their licence text only in their repository."
while IFS='|' read -r package licence repository; do
    read -r name version _ <<<"$package"
    sources=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$name-${version#v}")
    [ -d "${sources[0]}" ] || { echo "The sources of $package are missing: build Waymark first." >&2; exit 1; }
    heading "$name ${version#v}"
    printf 'Licence: %s\nRepository: %s\n' "$licence" "${repository:-not specified}"
    print_files "${sources[0]}"
done <<<"$crates"

heading "The web console's JavaScript libraries"
print_files client/console/web/vendor
