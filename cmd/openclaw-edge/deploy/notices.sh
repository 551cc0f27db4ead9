#!/bin/sh
# Prints the licenses and notices of everything that a program links or embeds. release.sh and the Containerfile use it.
#
#   sh cmd/openclaw-edge/deploy/notices.sh [BUILD FLAG…] PACKAGE
#
# Pass the tags, GOOS and GOARCH of the build, because they select what is linked. It fails if a dependency has no license file.
set -eu
export LC_ALL=C
goroot=$(go env GOROOT)
goversion=$(go env GOVERSION)

# One line for each package and embedded file: MODULE@VERSION|ROOT OF THE MODULE|PATH. Only our own module has no version.
linked=$(go list -buildvcs=false -deps -f '{{$module := "std@'"$goversion|$goroot"'"}}
	{{- with .Module}}{{$module = print .Path "@" .Version "|" .Dir}}{{end}}
	{{- $module}}|{{.Dir}}{{range .EmbedFiles}}{{"\n"}}{{$module}}|{{$.Dir}}/{{.}}{{end}}' "$@")

# Code that a module has copied keeps its license in a subdirectory, so search from each path up to the root.
files=$(printf '%s\n' "$linked" | while IFS='|' read -r module root dir; do
	licensed=no
	while [ ${#dir} -ge ${#root} ]; do
		for file in "$dir"/*; do
			[ -f "$file" ] || continue
			case ${file##*/} in
			*.go) continue ;;
			[Ll][Ii][Cc][Ee][Nn][CcSs][Ee]* | *[-._]LICEN[CS]E* | UNLICENSE* | COPYING*) [ "$dir" != "$root" ] || licensed=yes ;;
			NOTICE* | PATENTS* | COPYRIGHT*) ;;
			*) continue ;;
			esac
			printf '%s\n' "$module|$root|${file#"$root"/}"
		done
		dir=${dir%/*}
	done
	if [ $licensed = no ] && [ -n "${module##*@}" ]; then
		echo "$module has no license file in $root; remove the dependency, or use a version that has one" >&2
		exit 1
	fi
done)

cat <<END
This program contains the following software, under the licenses below. "std" is Go's standard library and runtime.
The source code of each module, including those under the Mozilla Public License 2.0, is available under the module's
license. Follow the link to its repository, or run: go mod download -json MODULE@VERSION
END
printf '%s\n' "$files" | sort -u | while IFS='|' read -r module root file; do
	printf '\n======== %s: %s\nSource: https://pkg.go.dev/%s\n\n' "${module%@}" "$file" "${module%@}"
	cat "$root/$file"
done
