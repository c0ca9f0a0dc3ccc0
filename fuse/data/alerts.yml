# Alerts of an rgkvfs cluster, for Prometheus (rule_files:). rgkv-monitoring(7) has the scrape configuration.
#
# Each node's /metrics, like .ctrl/metrics of a mount, describes the whole cluster. The rules aggregate `instance` and
# `job` away, so that one fault fires once. Give the targets of each cluster a label of your own to keep clusters apart.
groups:
  - name: rgkvfs
    rules:
      - alert: RgkvfsMetricsAbsent
        expr: absent(rgkv_cluster_state) and absent(rgkv_shards)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Prometheus gets no metrics of the cluster
          description: No other alert of rgkvfs can fire. See whether the nodes run, and have the option --http.
      - alert: RgkvfsNodeAbsent
        expr: up{job="rgkvd"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Prometheus cannot scrape the node at {{ $labels.instance }}
          description: See whether rgkvd runs there with the option --http, and whether a firewall blocks that port.
      - alert: RgkvfsMountAbsent
        expr: max_over_time(rgkv_mount_cluster_reached[1d]) unless rgkv_mount_cluster_reached
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The metrics of the mount on {{ $labels.instance }} have stopped
          description: See whether the cluster is still mounted there. This alert ends after a day.
      # A node that is cut off reports "down" by itself, so the best report counts.
      - alert: RgkvfsDown
        expr: min without (instance, job) (rgkv_cluster_state) == 2
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: The cluster is down
          description: Some or all files cannot be used. `rgkvfs status` and the page of a node say why, and what to do.
      - alert: RgkvfsDegraded
        expr: min without (instance, job) (rgkv_cluster_state) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The cluster is degraded
          description: Something needs repair. `rgkvfs status` and the page of a node say what, and what to do.
      - alert: RgkvfsClusterUnreachable
        expr: rgkv_mount_cluster_reached == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A mount reaches no controller of the cluster
          description: Files cannot be opened there. `cat .ctrl/health` on the mount says which addresses do not answer.
      - alert: RgkvfsGroupDown
        expr: max without (instance, job) (rgkv_group_up) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Group {{ $labels.group }} has no leader
          description: Its files wait until a majority of its members is back. `cat .ctrl/status` on a mount names those that are unreachable.
      - alert: RgkvfsNoSpareMember
        expr: max without (instance, job) (rgkv_group_spare_members) == 0 and max without (instance, job) (rgkv_group_voters) > 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Group {{ $labels.group }} stops when one more machine fails
          description: Replace the member that is lost. `cat .ctrl/status` on a mount has the command.
      - alert: RgkvfsFewerCopies
        expr: max without (instance, job) (rgkv_shards_with_fewer_copies) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Some files have fewer copies than the cluster was built for
          description: A group has too few members. `rgkvfs status` names it, and says what to do.
      - alert: RgkvfsMachineLost
        expr: max without (instance, job) (rgkv_node_up) == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The node at {{ $labels.node }} is silent
          description: If the machine does not come back, replace its members. `cat .ctrl/status` on a mount has the commands.
      - alert: RgkvfsDiskNearlyFull
        expr: max without (instance, job) (rgkv_node_disk_free_bytes / rgkv_node_disk_total_bytes) < 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.node }} is nearly full
          description: Writes fail once most disks of a group have only their reserve of up to 1 GiB left. Delete files on the mount, or free some space on the machine. See rgkv-space(7).
      - alert: RgkvfsVolumeNearlyFull
        expr: max without (instance, job) (rgkv_problems{kind="volume_nearly_full"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A volume or directory holds more than 90% of its limit
          description: The output of `rgkvfs status` names it. Delete files there, or raise the limit.
      - alert: RgkvfsDirectoryNearMaximum
        expr: max without (instance, job) (rgkv_problems{kind="directory_near_maximum"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A directory takes 85% of the most that a group can hold
          description: The output of `rgkvfs status` names it. Delete files there, or connect machines with larger disks.
      - alert: RgkvfsDiskUnreliable
        expr: max without (instance, job) (rgkv_problems{kind="disk_unreliable"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A disk has damaged its data three times in 30 days
          description: The output of `rgkvfs status` names the machine. Give it a new disk.
      - alert: RgkvfsRollbackUnfinished
        expr: max without (instance, job) (rgkv_problems{kind="rollback_unfinished"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The rollback of a volume is unfinished
          description: The volume does not start. `rgkvfs status` names it, and has the command that goes on.
      - alert: RgkvfsVolumeFull
        expr: max without (instance, job) (rgkv_problems{kind="volume_full"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A volume or directory has reached its limit
          description: Writes that need more space fail there. `rgkvfs status` names it, and has the command that raises the limit.
      - alert: RgkvfsOlderDisk
        expr: max without (instance, job) (rgkv_replica_old_copy) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.node }} was set back to an older copy
          description: A new member should have taken the place of its member of group {{ $labels.group }} by now. `cat .ctrl/status` says what it waits for.
      - alert: RgkvfsBackupOverdue
        expr: max without (instance, job) (rgkv_backup_age_seconds) > 0 and max without (instance, job) (rgkv_backup_overdue) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: No backup has succeeded for {{ $value | humanizeDuration }}
          description: See whether rgkvfs-backup.timer runs. If you have stopped making backups, run `echo off > .ctrl/backup` on a mount.
      - alert: RgkvfsBackupFailed
        expr: max without (instance, job) (rgkv_backup_failed) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The last backup has failed
          description: The output of `rgkvfs status` names the machine, and `journalctl -u rgkvfs-backup` there has the cause.
      # The timer first fires within 75 minutes, and a first backup takes long.
      - alert: RgkvfsBackupNeverSucceeded
        expr: max without (instance, job) (rgkv_problems{kind="backup_never_succeeded"}) > 0
        for: 6h
        labels:
          severity: warning
        annotations:
          summary: The backup timer is enabled, but no backup has succeeded
          description: The output of `rgkvfs status` names the machine, and `journalctl -u rgkvfs-backup` there has the cause.
      - alert: RgkvfsLockLost
        expr: rgkv_mount_locks_lost > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A program still holds a lock that its mount has lost
          description: Changes in that top-level directory fail there until the program ends. `cat .ctrl/error` on the mount names it.
