# The rules of golangci-lint that lint.sh applies to all files that the first release did not have. testnet/internal/conditions has three more.
version: "2"
run:
  relative-path-mode: wd
linters:
  default: none
  enable: [gocognit, gocritic]
  settings:
    gocognit:
      min-complexity: 30
    gocritic:
      disable-all: true
      enabled-checks: [initClause]
