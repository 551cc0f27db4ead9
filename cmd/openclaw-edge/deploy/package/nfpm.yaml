# Defines the deb and the rpm. ../release.sh builds them in a directory that contains the files listed here.
name: openclaw-edge
version: ${VERSION}
arch: ${ARCH}
maintainer: The owners of github.com/openclaw/edge
homepage: https://github.com/openclaw/edge
description: A distributed rate limiter for APIs that run in several regions
contents:
  - {src: openclaw-edge, dst: /usr/bin/openclaw-edge}
  - {src: openclaw-edge.service, dst: /usr/lib/systemd/system/openclaw-edge.service}
  # This directory holds secrets, so only root and the service can read it. New files inherit its group.
  - {dst: /etc/openclaw-edge, type: dir, file_info: {mode: 02750}}
  - {src: edge.yaml, dst: /etc/openclaw-edge/edge.yaml, type: config|noreplace, file_info: {mode: 0640}}
scripts: {postinstall: postinst, preremove: prerm, postremove: postrm}
overrides:
  rpm: {depends: [/usr/sbin/useradd]}
