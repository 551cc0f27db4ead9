#!/usr/bin/env bash
# Builds a tar.gz, a deb and an rpm for amd64 and arm64, and writes their checksums to checksums.txt.
#
#   bash cmd/openclaw-edge/deploy/release.sh v0.1.0 DIR [ARCH…]
#
# With architectures after the directory, it builds only those.
set -euo pipefail
version=${1:?missing version; usage: release.sh v0.1.0 DIR}
mkdir -p "${2:?missing output directory; usage: release.sh v0.1.0 DIR}"
out=$(realpath "$2")
architectures=${*:3}
cd "$(dirname "$0")"
version_with_commit=$(sh version.sh "$version")

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
GOBIN=$work go install github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0

# grpcnotrace omits gRPC's unused trace pages, which would make the binary 50% larger.
for arch in ${architectures:-amd64 arm64}; do
	files=$work/$arch
	mkdir "$files"
	cp ./*.service package/* "$files"
	bash manual.sh "$files/manual"
	CGO_ENABLED=0 GOOS=linux GOARCH=$arch go build -tags=grpcnotrace -trimpath -buildvcs=false -gcflags=all=-dwarf=false \
		-ldflags "-s -w -X github.com/openclaw/edge/node.version=$version_with_commit" -o "$files" ..
	CGO_ENABLED=0 GOOS=linux GOARCH=$arch sh notices.sh -tags=grpcnotrace .. >"$files/THIRD_PARTY_NOTICES.txt"
	tar -C "$files" --owner=0 --group=0 -czf "$out/openclaw-edge_${version#v}_$arch.tar.gz" openclaw-edge \
		openclaw-edge.service openclaw-edge-observe@.service edge.yaml THIRD_PARTY_NOTICES.txt manual
	gzip -n <"$files/openclaw-edge" | base64 >>"$files/preinst"
	for kind in deb rpm; do
		(cd "$files" && ARCH=$arch VERSION=$version "$work/nfpm" package -f nfpm.yaml -p $kind -t "$out")
	done
done
cd "$out"
sha256sum ./*.tar.gz ./*.deb ./*.rpm >checksums.txt
