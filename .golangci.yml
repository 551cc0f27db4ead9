# testnet/lint.sh runs govet, staticcheck and unused on all code, and the other linters on what has changed since the first release.
version: "2"
linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - bodyclose
    - copyloopvar
    - errorlint
    - gocritic
    - intrange
    - misspell
    - nilerr
    - noctx
    - unconvert
  settings:
    errcheck:
      exclude-functions: # nobody could do better with these errors
        - (net/http.ResponseWriter).Write
        - github.com/coreos/go-systemd/v22/daemon.SdNotify
    staticcheck:
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023] # staticcheck's own default
  exclusions:
    presets: [std-error-handling] # of Close, Flush, Print and os.Remove
    rules:
      - path: _test\.go|^testnet/
        linters: [errcheck, noctx, bodyclose]
      - path: ^node/client/
        linters: [bodyclose] # Client.post returns responses whose bodies it has read and closed
      - linters: [errcheck]
        text: \.Encode(Array|Bytes|Int|Map|Nil|String|Uint) # of msgpack, into memory
formatters:
  enable: [gofmt]
