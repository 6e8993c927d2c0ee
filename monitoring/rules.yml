# Generated from src/observe/alerts.ts by `npm run golden`.
groups:
  - name: postgres-cluster
    rules:
      - alert: PostgresNoPrimary
        expr: sum by (cluster, scope) (patroni_primary * patroni_postgres_running) + (sum by (cluster, scope) (patroni_primary) < bool 1) * (max by (cluster, scope) (patroni_cluster_unlocked) < bool 1) < 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: no node accepts writes"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresnoprimary'
      - alert: PostgresSilent
        expr: (sum by (cluster, scope) (up{job="postgres-cluster", role="node"}) or sum by (cluster) (up{job="postgres-cluster", role=""}) unless on (cluster) up{job="postgres-cluster", role="node"} or absent(up{job="postgres-cluster"}) - 1) < 1
        for: 60s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: no node is responding: all nodes are down, or Docker is down, or only the `monitor` container is"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgressilent'
      - alert: PostgresNoEntrance
        expr: (sum by (cluster) (haproxy_backend_active_servers{role="proxy", proxy="primary"}) or sum by (cluster) (up{job="postgres-cluster", role="proxy"})) < 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: clients cannot reach the primary through the proxy"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresnoentrance'
      - alert: PostgresTwoPrimaries
        expr: sum by (cluster, scope) (patroni_primary) > 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} nodes report that they are the primary (split brain)"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgrestwoprimaries'
      - alert: PostgresCommitsWait
        expr: postgres_cluster_commit_waits_seconds > 5
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: a commit has been waiting for standbys for {{ $value | humanizeDuration }}"
          description: start the missing standbys, or find out why they are slow
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgrescommitswait'
      - alert: PostgresConnectionsTaken
        expr: postgres_cluster_connections_used_ratio > 0.999
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: all connections are in use (max_connections), so new clients are refused"
          description: "make applications close connections, for example by restarting them. If the pooler holds the connections: lower `pooling.size`, which applies per role and database"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresconnectionstaken'
      - alert: PostgresDiskNearlyFull
        expr: postgres_cluster_disk_free_bytes / clamp_max(postgres_cluster_disk_size_bytes / 40, 2e9) < 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.cluster }}: the disk {{ $labels.filesystem }} with the data of {{ $labels.instance }} is nearly full; PostgreSQL stops when the disk is full"
          description: free disk space; `status` shows what uses it
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresdisknearlyfull'
      - alert: PostgresUnknown
        expr: postgres_cluster_unknown_seconds > 120
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} has not been able to collect its {{ $labels.part }} metrics for {{ $value | humanizeDuration }}, so the alerts on them cannot fire"
          description: "see the node's log: npm run logs -- --stack {{ $labels.cluster }} {{ $labels.instance }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresunknown'
      - alert: PostgresLockQueue
        expr: postgres_cluster_lock_queue_sessions > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: lock queue on {{ $labels.object }} in {{ $labels.database }} for over a minute; clients waiting: {{ $value }}. Held by {{ $labels.holder }}. First in the queue: {{ $labels.head }}. {{ $labels.advice }}: {{ $labels.statement }}"
          description: '`npm run psql -- --stack {{ $labels.cluster }} --superuser --node {{ $labels.instance }} -- -d postgres -c "{{ $labels.statement }}"`. To prevent it, set `lock_timeout` in migrations, and `idle_in_transaction_session_timeout` in `parameters`'
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgreslockqueue'
      - alert: PostgresReplayBlocked
        expr: postgres_cluster_replay_blocked_seconds > 60
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: replication lag on {{ $labels.instance }} is at least {{ $value | humanizeDuration }}: WAL replay waits on a {{ $labels.conflict }} conflict, and the oldest session that can cause it is {{ $labels.pid }} ({{ $labels.user }} in {{ $labels.database }})"
          description: '`npm run psql -- --stack {{ $labels.cluster }} --superuser --node {{ $labels.instance }} -- -d postgres -c "select pg_terminate_backend({{ $labels.pid }})"` terminates the session. `max_standby_streaming_delay` in `parameters` limits how long a query may block replay'
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresreplayblocked'
      - alert: PostgresReplayBehind
        expr: postgres_cluster_replay_behind_seconds > 300
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: replication lag on {{ $labels.instance }} is at least {{ $value | humanizeDuration }}: reads there are stale, and it must replay that WAL before it can be promoted"
          description: "to see what replay waits for: `npm run psql -- --stack {{ $labels.cluster }} --superuser --node {{ $labels.instance }} -- -d postgres -c \"select wait_event_type, wait_event from pg_stat_activity where backend_type = 'startup'\"`"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresreplaybehind'
      - alert: PostgresPartDown
        expr: (up{job="postgres-cluster"} unless on (cluster, instance) label_replace(postgres_cluster_drained, "instance", "$1", "container", "(.*)")) < 1
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} is not responding"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgrespartdown'
      - alert: PostgresServerDown
        expr: patroni_postgres_running < 1
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: PostgreSQL is not running on {{ $labels.instance }}"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresserverdown'
      - alert: PostgresSiteDisconnected
        expr: postgres_cluster_primary_site_silent_seconds > 30
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} on the standby site has not heard from the primary site for {{ $value | humanizeDuration }}"
          description: check the hosts of the primary site, and that the sites reach each other at `internalPorts`
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgressitedisconnected'
      - alert: PostgresSiteLag
        expr: postgres_cluster_standby_site_lag_seconds > 60
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the standby site is {{ $value | humanizeDuration }} behind {{ $labels.instance }}"
          description: after a bulk load, that site catches up by itself; otherwise check its hosts, and the bandwidth between the sites
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgressitelag'
      - alert: PostgresSiteLagBytes
        expr: postgres_cluster_standby_site_lag_bytes > 1000000000
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the standby site is {{ $value | humanize }}B of WAL behind {{ $labels.instance }}"
          description: after a bulk load, that site catches up by itself; otherwise check its hosts, and the bandwidth between the sites
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgressitelagbytes'
      - alert: PostgresStandbyMissing
        expr: postgres_cluster_standbys_missing > 0
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: declared standbys that are not streaming from {{ $labels.instance }}: {{ $value }}"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresstandbymissing'
      - alert: PostgresSendersTaken
        expr: postgres_cluster_wal_senders_used_ratio > 0.75
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value | humanizePercentage }} of `max_wal_senders` are in use, and {{ $labels.user }} has several replication connections without a permanent slot; at 100 %, no standby can connect"
          description: stop that CDC client if it keeps reconnecting; `npm run psql -- --stack {{ $labels.cluster }} --superuser --node {{ $labels.instance }} -- -d postgres -c "select pg_terminate_backend(pid) from pg_stat_replication where usesysid = {{ $labels.oid }}"` terminates its connections. If the client needs them, raise `max_wal_senders` in `parameters`
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgressenderstaken'
      - alert: PostgresSubscriptionStands
        expr: postgres_cluster_subscription_stands_seconds > 60
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the subscription on {{ $labels.instance }} is stalled: no changes from the publisher were applied for {{ $value | humanizeDuration }}"
          description: "the log has the error: npm run logs -- --stack {{ $labels.cluster }} {{ $labels.instance }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgressubscriptionstands'
      - alert: PostgresSubscriptionCopyFails
        expr: postgres_cluster_subscription_copy_fails_seconds > 60
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: a table copy on {{ $labels.instance }} has been failing for {{ $value | humanizeDuration }}"
          description: "the log has the error: npm run logs -- --stack {{ $labels.cluster }} {{ $labels.instance }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgressubscriptioncopyfails'
      - alert: PostgresImportStands
        expr: postgres_cluster_import_stands_seconds > 60
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the import into {{ $labels.database }} is stalled: no changes were applied for {{ $value | humanizeDuration }}, and WAL is accumulating on the source server"
          description: "`npm run logs -- --stack {{ $labels.cluster }} {{ $labels.instance }}` shows the cause. If the source server was unreachable, replication resumes automatically. Otherwise abandon the import and start it again: npm run import -- --stack {{ $labels.cluster }} --into {{ $labels.database }} --abandon"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresimportstands'
      - alert: PostgresDatabaseClosed
        expr: postgres_cluster_database_closed > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the database {{ $labels.database }} {{ $labels.how }}"
          description: '`npm run psql -- --stack {{ $labels.cluster }} --superuser --node {{ $labels.instance }} -- -d postgres -c "{{ $labels.statement }}"` opens it for new sessions'
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresdatabaseclosed'
      - alert: PostgresPoolWaits
        expr: postgres_cluster_pool_waits_seconds > 10
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: clients of {{ $labels.user }} in {{ $labels.database }} have been waiting for {{ $value | humanizeDuration }} for a pooled connection on {{ $labels.instance }}"
          description: "in session mode, each connected client holds one of `pooling.size` connections: raise `pooling.size`, or make the application's pool smaller; in transaction mode, end the long transactions that `pg_stat_activity` shows, or raise `pooling.size`, and the role's `connectionLimit` if it has one. If the sessions are `idle`, a failed `COPY` is holding them: see docs/how-to/connection-pooling.md"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgrespoolwaits'
      - alert: PostgresSlotNearLimit
        expr: postgres_cluster_slot_kept_ratio > 0.8
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: replication slot {{ $labels.slot }} retains {{ $value | humanizePercentage }} of max_slot_wal_keep_size; beyond that limit, the slot is invalidated"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresslotnearlimit'
      - alert: PostgresArchiveWaits
        expr: postgres_cluster_archive_waiting_seconds > 300
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: WAL archiving is {{ $value | humanizeDuration }} behind: newer changes cannot be restored from the backups"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresarchivewaits'
      - alert: PostgresArchiveQueueFills
        expr: postgres_cluster_archive_queue_ratio > 0.5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the WAL that waits to be archived has reached {{ $value | humanizePercentage }} of its limit; at 100 %, it is dropped, and point-in-time recovery gets a gap"
          description: "if archiving fails, the node's log says why: npm run logs -- --stack {{ $labels.cluster }} {{ $labels.instance }}. If it is only slow, raise `backups.processes`"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresarchivequeuefills'
      - alert: PostgresWalDropped
        expr: postgres_cluster_archive_dropped_files > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} has dropped {{ $value }} WAL files, because the archive queue was over its limit: changes since {{ $labels.since }} cannot be restored until the next backup has finished"
          description: "undrain or start the backup host, or repair what the node's log reports: npm run logs -- --stack {{ $labels.cluster }} {{ $labels.instance }}. Then: npm run backup -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgreswaldropped'
      - alert: PostgresBackupsLost
        expr: postgres_cluster_backup_lost > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: backups or WAL of {{ $labels.stanza }} have vanished from the repository of {{ $labels.instance }}: {{ $labels.since }} to {{ $labels.until }} can no longer be restored"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresbackupslost'
      - alert: PostgresArchiveGap
        expr: postgres_cluster_archive_gap > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the WAL archive of {{ $labels.stanza }} has a gap: changes since {{ $labels.since }} cannot be restored until the next backup has finished"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresarchivegap'
      - alert: PostgresBackupFails
        expr: postgres_cluster_backup_failures > 2
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} backup attempts for {{ $labels.stanza }} have failed"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresbackupfails'
      - alert: PostgresBackupLate
        expr: postgres_cluster_backup_late_seconds > 7200
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the backup of {{ $labels.stanza }} is overdue by {{ $value | humanizeDuration }}"
          description: "see the backup container's log: npm run logs -- --stack {{ $labels.cluster }} backup"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresbackuplate'
      - alert: PostgresBackupUnproven
        expr: postgres_cluster_backup_unproven_seconds > 691200
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: no backup of {{ $labels.stanza }} has passed a restore test for {{ $value | humanizeDuration }}"
          description: "run the `backup` command: it takes a backup and tests the restore, or reports why it cannot"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresbackupunproven'
      - alert: PostgresDiskFills
        expr: postgres_cluster_disk_used_ratio > 0.9
        for: 300s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the disk {{ $labels.filesystem }} with the data of {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          description: "`status` shows what uses the disk space"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresdiskfills'
      - alert: PostgresTransactionIdsRunOut
        expr: postgres_cluster_transaction_ids_used_ratio > 0.75
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value | humanizePercentage }} of the transaction IDs are in use in {{ $labels.database }}; at 100 %, PostgreSQL refuses writes to prevent wraparound"
          description: "remove what blocks autovacuum: old transactions, prepared transactions and inactive replication slots. Then run `vacuum freeze` in that database, which also reports a corrupt table or index"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgrestransactionidsrunout'
      - alert: PostgresSequenceRunsOut
        expr: postgres_cluster_sequence_used_ratio > 0.95
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: sequence {{ $labels.sequence }} in {{ $labels.database }} has used {{ $value | humanizePercentage }} of its range; at 100 %, inserts fail"
          description: change the sequence and the columns that use it to `bigint`, and raise its `maxvalue` if one is set. The alert clears within a minute or two
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgressequencerunsout'
      - alert: PostgresPreparedTransaction
        expr: postgres_cluster_prepared_transaction_seconds > 900
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: a prepared transaction of {{ $labels.user }} in {{ $labels.database }} has been open for {{ $value | humanizeDuration }}: it holds its locks and prevents vacuum from removing dead rows, even after a restart"
          description: "if the application has abandoned the transaction, run as {{ $labels.user }} in database {{ $labels.database }}: `rollback prepared {{ $labels.transaction }}`"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgrespreparedtransaction'
      - alert: PostgresArbiterDown
        expr: etcd_server_has_leader < 1
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: etcd has no quorum, so automatic failover is not possible"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresarbiterdown'
      - alert: PostgresFailsafe
        expr: patroni_failsafe_mode_is_active > 0
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} cannot reach etcd and is running in failsafe mode, so automatic failover is not possible"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresfailsafe'
      - alert: PostgresPaused
        expr: patroni_is_paused > 0
        for: 900s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: Patroni is in maintenance mode (paused), so automatic failover is disabled"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgrespaused'
      - alert: PostgresRestartPending
        expr: patroni_pending_restart > 0
        for: 1800s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} needs a restart to apply a parameter change"
          description: "`up` restarts the nodes one at a time"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresrestartpending'
      - alert: PostgresPagesDamaged
        expr: postgres_cluster_checksum_failures > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: data corruption on {{ $labels.instance }}; page checksum failures: {{ $value }}"
          description: "for details and a remedy: npm run status -- --stack {{ $labels.cluster }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgrespagesdamaged'
      - alert: PostgresCertificateEnds
        expr: postgres_cluster_certificate_left_ratio < 0.1
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the TLS certificate expires soon: {{ $value | humanizePercentage }} of its lifetime is left"
          description: "`up` renews it"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgrescertificateends'
      - alert: PostgresServerCertificateExpires
        expr: postgres_cluster_server_certificate_left_ratio < 0.1
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the certificate for {{ $labels.name }} has {{ $value | humanizePercentage }} of its lifetime left"
          description: renew the files in `serverCertificate.folder`; the cluster installs them by itself
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresservercertificateexpires'
      - alert: PostgresServerCertificateRejected
        expr: postgres_cluster_server_certificate_rejected > 0
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the files of `serverCertificate` are not installed: {{ $labels.reason }}"
          description: correct the files; until then, clients get the last certificate that was installed
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresservercertificaterejected'
      - alert: PostgresPackagesOld
        expr: postgres_cluster_packages_outdated_seconds > 2592000
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: security updates have been available for {{ $value | humanizeDuration }}"
          description: "`update` installs them"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgrespackagesold'
      - alert: PostgresMessageWaits
        expr: postgres_cluster_message_waiting_seconds > 5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: the `notify` webhook has not accepted a notification for {{ $value | humanizeDuration }}: {{ $labels.reason }}"
          description: correct the webhook's URL in the stack file or in `notifyUrl`, and run `up` to test it; otherwise delivery is retried every few minutes. Notifications are sent from a container, so `localhost` is not the Docker host
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresmessagewaits'
      - alert: PostgresCrashesForMemory
        expr: postgres_cluster_memory_kills_recent > 1
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.cluster }}: out of memory on {{ $labels.instance }}: the kernel killed {{ $value }} processes within ten minutes"
          description: "raise `resources.memory`, or reduce the memory that queries use. The log names the statements: npm run logs -- --stack {{ $labels.cluster }} {{ $labels.instance }}"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgrescrashesformemory'
      - alert: PostgresConnections
        expr: postgres_cluster_connections_used_ratio > 0.75
        for: 300s
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value | humanizePercentage }} of the available connections are in use"
          description: "make applications use fewer connections, or raise `max_connections` in `parameters`. If the pooler holds the connections: lower `pooling.size`, which applies per role and database"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresconnections'
      - alert: PostgresLockWaits
        expr: postgres_cluster_lock_waits_seconds > 60
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.cluster }}: lock queue on {{ $labels.object }} in {{ $labels.database }} for {{ $value | humanizeDuration }}. Held by {{ $labels.holder }}. First in the queue: {{ $labels.head }}. {{ $labels.advice }}: {{ $labels.statement }}"
          description: '`npm run psql -- --stack {{ $labels.cluster }} --superuser --node {{ $labels.instance }} -- -d postgres -c "{{ $labels.statement }}"`. To prevent it, set `lock_timeout` in migrations, and `idle_in_transaction_session_timeout` in `parameters`'
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgreslockwaits'
      - alert: PostgresIdleInTransaction
        expr: postgres_cluster_idle_in_transaction_seconds > 300
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.cluster }}: a session of {{ $labels.user }} in {{ $labels.database }} has been idle in transaction for {{ $value | humanizeDuration }}: it holds its locks and prevents vacuum from removing dead rows"
          description: '`npm run psql -- --stack {{ $labels.cluster }} --superuser --node {{ $labels.instance }} -- -d postgres -c "select pg_terminate_backend({{ $labels.pid }})"` terminates the session. To prevent this, set `idle_in_transaction_session_timeout` in `parameters`'
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresidleintransaction'
      - alert: PostgresLongTransaction
        expr: postgres_cluster_longest_transaction_seconds > 900
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.cluster }}: a transaction of {{ $labels.user }} in {{ $labels.database }} has been open for {{ $value | humanizeDuration }}: vacuum cannot remove dead rows until it ends"
          description: 'if the transaction is not needed: `npm run psql -- --stack {{ $labels.cluster }} --superuser --node {{ $labels.instance }} -- -d postgres -c "select pg_terminate_backend({{ $labels.pid }})"` terminates the session'
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgreslongtransaction'
      - alert: PostgresStandbyBehind
        expr: postgres_cluster_replication_lag_bytes > 100000000
        for: 60s
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.standby }} has {{ $value | humanize }}B of WAL still to replay, so reads there are stale"
          description: after a bulk load, the standby catches up by itself; otherwise check the queries on {{ $labels.standby }} and the speed of its disk
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresstandbybehind'
      - alert: PostgresReplayLate
        expr: postgres_cluster_replay_lag_seconds > 30
        for: 60s
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.cluster }}: replication lag on {{ $labels.instance }} is {{ $value | humanizeDuration }}, so reads there are stale"
          description: "to see what replay waits for: `npm run psql -- --stack {{ $labels.cluster }} --superuser --node {{ $labels.instance }} -- -d postgres -c \"select wait_event_type, wait_event from pg_stat_activity where backend_type = 'startup'\"`"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgresreplaylate'
      - alert: PostgresTransactionIds
        expr: postgres_cluster_transaction_ids_used_ratio > 0.5
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value | humanizePercentage }} of the transaction IDs are in use in {{ $labels.database }}"
          description: "to avoid wraparound, find what blocks autovacuum: old transactions, inactive replication slots, or a corrupt table or index, which `vacuum freeze` in that database reports"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgrestransactionids'
      - alert: PostgresPackagesUnknown
        expr: postgres_cluster_packages_unasked_seconds > 2592000
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.cluster }}: the last successful check for security updates was {{ $value | humanizeDuration }} ago"
          description: "`verify` checks once a day, if the nodes can reach Debian's package servers"
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgrespackagesunknown'
      - alert: PostgresSequence
        expr: postgres_cluster_sequence_used_ratio > 0.75
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.cluster }}: sequence {{ $labels.sequence }} in {{ $labels.database }} has used {{ $value | humanizePercentage }} of its range"
          description: change the sequence and the columns that use it to `bigint`, and raise its `maxvalue` if one is set, before it runs out
          runbook_url: '{{ or $externalLabels.postgres_cluster_docs "docs/" }}runbooks/alerts.md#postgressequence'
