#!/usr/bin/env bash
# Unpacks Debian 13's Sidekiq 7 into a directory, for use as GEM_PATH. Debian 12 has only version 6.
# These gems are plain Ruby, so they run on both. usage: fetch_sidekiq.sh DIRECTORY
set -euo pipefail
[ ! -d "$1" ] || exit 0
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
mkdir -p "$work/lists/partial"
echo 'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian trixie main' >"$work/sources.list"
apt=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work"
    -o Dir::State::status=/dev/null)
(cd "$work" && "${apt[@]}" update && "${apt[@]}" download ruby-sidekiq ruby-redis-client ruby-connection-pool ruby-concurrent ruby-rack)
for package in "$work"/*.deb; do
    dpkg-deb -x "$package" "$work/root"
done
mv "$work/root/usr/share/rubygems-integration/all" "$1"
