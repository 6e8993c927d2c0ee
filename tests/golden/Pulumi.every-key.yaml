# Every key, with values that need care in YAML, in postgresql.conf or in a URI.
config:
  postgres-cluster:mode: quorum
  postgres-cluster:port: 6000
  postgres-cluster:readOnlyPort: 6100
  postgres-cluster:publishAddress: "::"
  postgres-cluster:pooling: { port: 6200, size: 30, readOnlyPort: 6201, mode: transaction, sessionRoles: [order], resetSession: true }
  postgres-cluster:tuning: auto
  postgres-cluster:fastFailover: false
  postgres-cluster:maxLag: 2min
  postgres-cluster:storage: { folder: /mnt/fast disk/pg/ }
  postgres-cluster:database: shop_2
  postgres-cluster:nodes:
    - name: "no"
    - name: pg-2
      parameters:
        work_mem: 64MB
        log_line_prefix: "it's %m\\ "
      resources:
        memory: 4GB
    - name: pg-3
  postgres-cluster:databases:
    - { name: shop_2, extensions: [pg_cron, uuid-ossp, { name: vector, remove: true }] }
    - { name: order, extensions: [postgis] }
    - { name: former, remove: true }
  postgres-cluster:roles:
    - { name: analyst, databases: [shop_2, order], connectionLimit: 5 }
    - { name: debezium, access: replicate }
  postgres-cluster:slots:
    - { name: debezium }
    - { name: audit, plugin: wal2json, database: order }
  postgres-cluster:synchronous:
    number: 2
    dataDurability: preferred
  postgres-cluster:parameters:
    Max_Connections: 200
    JIT: false
    search_path: '"$user", public'
    shared_buffers: 1GB
    auto_explain.log_min_duration: 3s
  postgres-cluster:resources:
    memory: 2GB
    shmSize: 512MB
    cpus: 1.5
  postgres-cluster:restart: "no"
  postgres-cluster:rotation:
    passwords: 3
    certificates: 2
    ca: 2
    retiredCa: 0
  postgres-cluster:certificates:
    days: 30
    caDays: 365
  postgres-cluster:serverCertificate:
    name: public.example.com
    folder: /etc/letsencrypt
    certificate: live/db/fullchain.pem
    key: live/db/privkey.pem
    ca: root.pem
  postgres-cluster:baseBackup:
    maxRate: 20MB
  postgres-cluster:subnet: 10.80.0.0/24
  postgres-cluster:updated: 2026-12-20
  postgres-cluster:backups:
    s3:
      bucket: backups
      endpoint: s3.example.com:9000
      accessKey: somebody
      path: /postgres
      ca: "-----BEGIN CERTIFICATE-----"
    full: saturday 23:00
    differential: "04:00"
    days: 30
  postgres-cluster:copies:
    rules: copies.yaml
    days: 7
    max: 4
    memory: 2GB
    folder: /srv/copies
  postgres-cluster:notify:
    url: https://hooks.example.com/x
    ca: an authority
  postgres-cluster:monitoring:
    port: 9187
  postgres-cluster:backupPassphrase:
    secure: v1:AAAA
  postgres-cluster:s3SecretKey:
    secure: v1:AAAA
