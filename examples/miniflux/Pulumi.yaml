name: miniflux
description: The feed reader Miniflux, unmodified, on a cluster
main: index.ts
options:
  refresh: always # Pulumi detects a deleted container only in a refresh
runtime:
  name: nodejs
  options:
    typescript: false # Node runs the TypeScript directly
    packagemanager: npm
    nodeargs: --allow-natives-syntax --import=postgres-cluster/start
