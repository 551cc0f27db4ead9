#!/bin/sh
# Makes this machine run the files beside this script. openclaw-edge init writes it, and deploy.sh
# copies and runs it. It is safe to repeat.
#
# The word overwrite after the action also replaces a file that was edited on this machine, and
# force overrides every check. Replaced files are kept in .replaced. The actions are listed below.
set -efu
IFS='
'
directory=@ID@
# The digest and the name of each file that the directory has had for this machine, and of those that it has replaced since.
known=@KNOWN@
outdated=@OUTDATED@
conflicts=@CONFLICTS@ # files with other edits than the other nodes' copies
revision=init.revision

say() { echo "$(uname -n): $1"; }
fail() {
	say "$1" >&2
	exit 1
}
# refuse PROBLEM [WORD] fails, unless the operator has passed that word or force.
refuse() {
	[ "$override" = force ] || [ "$override" = "${2-force}" ] ||
		fail "$outcome, because $1 To go on anyway, pass --${2-force} to deploy.sh, or the word ${2-force} to install.sh."
	say "warning: going on, although $1" >&2
}
version() { printf '%s %s\n' "$(sha256sum <"$1/$2" | cut -c1-32)" "$2"; }
has() { printf '%s\n' "$1" | grep -qxF -- "$2"; }
is_ours() {
	[ -e "$etc/$1" ] || return 1
	has "$known" "$(version "$etc" "$1")" || has "$(cat "$etc/.installed" 2>/dev/null)" "$directory $(version "$etc" "$1")"
}
systemctl() { command systemctl "$@" 9<&-; } # a service must not inherit the lock
# within SECONDS CONDITION
within() {
	end=$(($(date +%s) + $1))
	for _ in $(seq "$1"); do
		if "$2"; then return 0; fi
		[ "$(date +%s)" -lt $end ] || break
		sleep 1
	done
	return 1
}

# A running node reads edge.yaml at once, so that follows the files which it names. The marker of a completed first start comes last.
list_changes() {
	for file in $(find . -type f ! -name '.*' ! -name install.sh ! -name $revision ! -name edge.yaml ! -path "./$marker" | sed 's#^\./##' | sort) edge.yaml "$marker"; do
		if [ -f "$file" ] && ! cmp -s "./$file" "$etc/$file"; then printf '%s\n' "$file"; fi
	done
}

check_origin() {
	[ ! -e "$etc/$revision" ] || is_ours $revision ||
		refuse "this machine has the files of another directory of init, or of a newer copy of this one. Use that directory, or recover it from the running machines."
	for file in $changes; do
		! has "$outdated" "$(version . "$file")" || refuse "$file is not the latest version. Run init, and deploy again."
		[ -e "$etc/$file" ] || continue
		case $file in *.yaml | *.yml) [ -e "$etc/$marker" ] || continue ;; esac # a package's sample
		! has "$conflicts" "$file" || refuse "$file has other edits than another node's copy. Merge them in the directory, and run init."
		if is_ours "$file"; then continue; fi
		is_ours $revision || is_ours "$marker" || is_ours gossip.key || is_ours ca.pem ||
			refuse "the existing $etc/$file is from another directory of init. If that is lost, recover it from the running machines, as the manual describes."
		refuse "the existing $etc/$file was edited on this machine, or is older than what init has recorded. Merge any edit into the directory first." overwrite
	done
	for file in $(printf '%s\n' "$known" | cut -d' ' -f2- | uniq); do # for commands that copy only some files
		if [ -f "$file" ] || [ ! -f "$etc/$file" ] || [ "$file" = $revision ] || has "${absent-}" "$file"; then continue; fi
		! has "$outdated" "$(version "$etc" "$file")" || refuse "this machine has missed a change of $file. Run deploy.sh."
		is_ours "$file" || say "warning: $etc/$file differs from the directory's, which new nodes get; copy it back" >&2
	done
}

# keep FILE saves the machine's version.
keep() {
	if [ -e "$etc/$1" ] && [ ! -e "$kept/$1" ] && [ "$1" != $revision ]; then
		(umask 077 && mkdir -p "$(dirname "$kept/$1")")
		cp -p "$etc/$1" "$kept/$1"
	fi
}

install_files() {
	for file; do
		keep "$file"
		has "$known" "$(version . "$file")" || echo "$directory $(version . "$file")" >>"$etc/.installed" # edited after the last run of init
		[ -d "$(dirname "$etc/$file")" ] || install -d -m 750 -g "$group" "$(dirname "$etc/$file")"
		chgrp "$group" "./$file"
		chmod 640 "./$file"
		mv -f "./$file" "$etc/$file"
		[ "$file" = $revision ] || say "installed $etc/$file"
	done
}

action=${1-} override=${2-} outcome="nothing was installed"
cd "$(dirname "$0")"
etc=${PWD%/.new}
[ "$etc" != "$PWD" ] || fail "run this script with deploy.sh, or with the commands that openclaw-edge init prints"
exec 9<"$etc"
flock -n 9 || fail "another deployment is running on this machine; repeat this one afterward"
trap 'rm -rf "$etc/.new"' EXIT
kept=$(grep -s . "$etc/.restart") || kept=$etc/.replaced/$(date -u +%Y%m%dT%H%M%SZ)-$$
case $override in '' | overwrite | force) ;; *) fail "only overwrite or force can follow the action" ;; esac
