#!/bin/sh
# Prints the version of a build: a label and the commit, as in v0.1.0+d343fc4a78f1. release.sh and the Containerfile use it.
#
#   sh cmd/openclaw-edge/deploy/version.sh [LABEL]
#
# The variable COMMIT names the commit of a source tree that has no Git metadata.
set -eu
label=${1:-devel}
git_dir=$(dirname "$0")/../../../.git

# read_head works without Git's objects, which .dockerignore leaves out of an image's build context.
read_head() {
	read -r head <"$git_dir/HEAD" || return
	ref=${head#ref: }
	if [ "$ref" = "$head" ]; then
		echo "$head"
	else
		cat "$git_dir/$ref" || awk -v ref="$ref" '$2 == ref { print $1 }' "$git_dir/packed-refs"
	fi
}

commit=${COMMIT:-$({ git --git-dir="$git_dir" rev-parse --verify --quiet HEAD || read_head || true; } 2>/dev/null)}
commit=$(printf %.12s "$commit")
if [ -z "$commit" ]; then
	echo "warning: the version $label has no commit, because the source has no Git metadata; set COMMIT" >&2
	printf '%s\n' "$label"
	exit
fi
case $label in
*"$commit"*) printf '%s\n' "$label" ;;
*+*) printf '%s\n' "$label.$commit" ;; # a semantic version has only one plus sign
*) printf '%s\n' "$label+$commit" ;;
esac
