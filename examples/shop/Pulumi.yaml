name: shop
description: Two database clusters, and a container that uses one of them
main: index.ts
options:
  refresh: always # a container that is gone shows only when Pulumi looks
runtime:
  name: nodejs
  options:
    typescript: false # Node runs it as it is
    packagemanager: npm
    nodeargs: --allow-natives-syntax --import=postgres-cluster/start
