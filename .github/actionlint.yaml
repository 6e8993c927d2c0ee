self-hosted-runner:
  # This version of actionlint does not know GitHub's ubuntu-26.04.
  labels: [postgres-cluster, ubuntu-26.04]
