domain: shop
descriptors:
  - key: user
    rate_limit: &few {unit: second, requests_per_unit: 3}
    descriptors:
      - {key: path, value: /files/*, share_threshold: yes, rate_limit: {<<: *few, unit: hour}}
  - key: user
    value: admin
  - key: user
    value: 007
    rate_limit: {unit: minute, requests_per_unit: 010, shadow_mode: true}
