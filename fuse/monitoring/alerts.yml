# Alerts of an rgkvfs cluster, for Prometheus (rule_files:). They are about what .ctrl/metrics of a mount says: rgkvfs-ctrl(5).
groups:
  - name: rgkvfs
    rules:
      - alert: RgkvfsClusterUnreachable
        expr: rgkv_mount_cluster_reached == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A mount reaches no controller of the cluster
          description: Files cannot be opened there. `cat .ctrl/health` on the mount says which addresses do not answer.
      - alert: RgkvfsGroupDown
        expr: rgkv_group_up == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Group {{ $labels.group }} has no leader
          description: Its files wait until a majority of its members is back. `cat .ctrl/status` on a mount names those that are silent.
      - alert: RgkvfsNoSpareMember
        expr: rgkv_group_spare_members == 0 and rgkv_group_voters > 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Group {{ $labels.group }} stops when one more machine fails
          description: Replace the member that is lost. `cat .ctrl/status` on a mount has the command.
      - alert: RgkvfsMachineLost
        expr: rgkv_node_up == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The node at {{ $labels.node }} is silent
          description: If the machine does not come back, replace its members. `cat .ctrl/status` on a mount has the commands.
      - alert: RgkvfsDiskNearlyFull
        expr: rgkv_node_disk_free_bytes / rgkv_node_disk_total_bytes < 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.node }} is nearly full
          description: Below 64 MiB the groups that it leads refuse writes. Delete files on the mount, or make room on the machine.
      - alert: RgkvfsOlderDisk
        expr: rgkv_replica_old_copy == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.node }} was set back to an older copy
          description: A new member should have taken the place of its member of group {{ $labels.group }} by now. `cat .ctrl/status` says what it waits for.
      - alert: RgkvfsLockLost
        expr: rgkv_mount_locks_lost > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A program still holds a lock that its mount has lost
          description: Changes in that top-level directory fail there until the program ends. `cat .ctrl/error` on the mount names it.
