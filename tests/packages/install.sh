#!/usr/bin/env bash
# install.sh FOLDER: installs both packages there as a user does, by a git address. The repository is a copy of the working tree's files.
# FOLDER then has python/bin/python, which also finds pytest, and typescript/node_modules.
set -euo pipefail
cd "$(dirname "$0")/../.."
testing=$(tests/libraries/install.sh package-tests)
mkdir -p "$1"/{repository,typescript}
git ls-files -z --cached --others --exclude-standard .gitignore LICENSE package.json client/python client/typescript |
    xargs -0 cp --parents --target-directory="$1/repository"
cd "$1"
git -C repository init --quiet
git -C repository add --all
git -C repository -c user.name=tests -c user.email=tests@example.com commit --quiet --message 'Copy the packages'
address=file://$PWD/repository

python3 -m venv python
python/bin/pip install --quiet --disable-pip-version-check "git+$address#subdirectory=client/python"
packages=$(echo python/lib/python*/site-packages)
echo "$testing/${packages#python/}" >"$packages/testing.pth"

cd typescript
echo '{ "type": "module" }' >package.json
read -r -a compiler <<<"$(node -p 'Object.entries(require("../repository/package.json").devDependencies).map((it) => it.join("@")).join(" ")')"
npm install --loglevel=error --no-audit --no-fund "git+$address" "${compiler[@]}"
