name: hetzner
description: Three servers at Hetzner, and a PostgreSQL cluster on them
main: index.ts
# No `refresh: always`: a refresh fails while a server is gone, and `up` and `destroy` would fail with it.
runtime:
  name: nodejs
  options:
    typescript: false # Node runs the TypeScript directly
    packagemanager: npm
    nodeargs: --allow-natives-syntax --import=postgres-cluster/start
template:
  description: Three servers at Hetzner, and a PostgreSQL cluster on them
  quickstart: Install the package postgres-cluster, and set the stack's config, as README.md shows.
