domain: shop
descriptors:
  - key: user
    rate_limit: &hourly {name: Per User, unit: HOUR, requests_per_unit: 1_000}
    descriptors:
      - key: route
        rate_limit: {unit: second, requests_per_unit: 20}
        detailed_metric: true
  - key: user
    value: admin
  - key: user
    value: 007
    rate_limit: {unlimited: yes}
  - key: path
    value: /files/*
    share_threshold: true
    shadow_mode: true
    rate_limit: {unit: week, requests_per_unit: 5}
  - key: path
    value: /files/big/*
    rate_limit: {unit: month}
  - key: generic_key
    value: sale
    rate_limit:
      <<: *hourly
      name: ""
      replaces: [{name: Per User}, {name: gone}]
  - key: generic_key
    value: Sale
    rate_limit: {unit: second, requests_per_unit: 4294967295, shadow_mode: true}
  - key: key
    value: " it's \"odd\", {x}: #\t\\"
    descriptors:
      - {key: tenant, rate_limit: {unit: year, requests_per_unit: 0}}
---
apiVersion: v1
kind: Service
---
apiVersion: v1
kind: ConfigMap
data:
  statsd.yaml: "mappings: []"
  config.yaml: |
    domain: team/checkout
    descriptors:
      - key: httproute/default/checkout-backend/rule/0/match/0/*
        value: httproute/default/checkout-backend/rule/0/match/0/*
        descriptors:
          - {key: rule-0-match-0, value: rule-0-match-0, rate_limit: {unit: day, requests_per_unit: 3}}
---
domain: empty
