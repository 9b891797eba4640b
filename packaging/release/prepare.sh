#!/bin/bash
# `npm run release -- VERSION` sets the version, and records the fixtures. See docs/internals/releasing.md.
set -euo pipefail
cd "$(dirname "$0")/../.."
fail() { echo "release: $*" >&2; exit 1; }

version=${1-}
fixtures=test/testdata/release/$version
[[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+$ ]] || fail 'name the version, as in: npm run release -- 1.2.3'
newest=$(grep -m 1 '^## ' CHANGELOG.md)
# A clone may lack the tag. Only the changelog's first section can be that of an unreleased version.
if [ -n "$(git tag --list "v$version")" ] || { [ "$newest" != "## $version" ] && grep -qxF "## $version" CHANGELOG.md; }; then
  fail "$version is released, so its fixtures must not change: choose a later version"
fi
[ "$newest" = "## $version" ] || fail "CHANGELOG.md begins with ${newest#'## '}: add a section for $version at its top"
grep -qF "| $version |" docs/internals/formats.md || fail "docs/internals/formats.md lacks $version: add a row with its formats"
changes=$(git status --porcelain -- . ':!package.json' ':!package-lock.json' ":!$fixtures")
[ -z "$changes" ] || fail 'the checkout has changes, which the fixtures would record: commit them first'

npm version --no-git-tag-version --allow-same-version "$version" >/dev/null
npm run --silent build
echo "Recording $fixtures, which takes about a minute."
rm -rf "$fixtures"
packaging/release/record.sh "$fixtures"
cat <<END
The version is $version. Commit that, run the gate, and tag the commit that passes:
  git add --all && git commit --message 'Set the version to $version'
  npm run suite -- all
  git tag --annotate v$version --message 'raftcached $version' && git push origin main v$version
END
