export type Operation = "reinit" | "clone" | "clone from a backup" | "rewind" | "promotion" | "restore";

/** The step is reached when the last of the paths is about to be opened, after the others. */
type CrashPoint = readonly [operation: Operation, step: string, opens: readonly RegExp[]];

const renamed = /\/data\.replaced-\d+\//;
const verified = /\/clone\.json\.new$/;
const restoredFromBackup = /\/data\.new\/backup\.manifest/;
const rewinding = /\/data\.rewinding\//;
const rewound = /\/data\.rewinding\/backup_label$/;
const promotionRequested = /\/data\/promote$/;
const historyWritten = /\/data\/pg_wal\/archive_status\/\w+\.history\.ready$/;
const swapped = /\/before-[^/]+\/pg_tblspc$/;

/** Every step after which a node's disk is in another kind of state. */
export const crashPoints: readonly CrashPoint[] = [
  ["reinit", "the old data is renamed", [renamed]],
  ["reinit", "the old data is half deleted", [renamed, /\/data\.new\/base\/\d+$/, /\/data\.new\/base\/\d+$/]],

  ["clone", "some files are copied", [/\/data\.new\/backup_label$/, /\/data\.new\/base\/5\/1259$/]],
  ["clone", "the copy is complete, but not renamed", [verified]],
  ["clone", "the copy is the data directory, but not configured", [verified, /postgresql\/data\//]],
  ["clone", "the server reads the backup label", [verified, /\/data\/backup_label$/]],
  ["clone", "the server is not consistent yet", [verified, /\/data\/backup_label\.old$/]],

  ["rewind", "crash recovery has begun", [/\/data\/pg_logical\/replorigin_checkpoint$/]],
  ["rewind", "the data is renamed", [rewinding]],
  ["rewind", "the files are rewound, but pg_control is not", [rewound]],
  ["rewind", "the data has its name again", [rewound, /postgresql\/data\//]],
  ["rewind", "the server is not consistent yet", [rewound, /\/data\/backup_label\.old$/]],

  ["promotion", "the node has the leader key", [promotionRequested]],
  ["promotion", "the new timeline has a WAL file", [promotionRequested, /\/pg_wal\/xlogtemp/, /\/pg_wal\/\w{24}$/]],
  ["promotion", "the new timeline has a history file", [promotionRequested, historyWritten]],
  ["promotion", "the end of recovery is in the WAL", [promotionRequested, historyWritten, /\.partial\.ready$/]],
  ["promotion", "the first checkpoint has begun", [promotionRequested, historyWritten, /replorigin_checkpoint\.tmp$/]],

  ["restore", "some files are restored", [/\/restored\.restoring\/.*\/base\/5\/1259$/]],
  ["restore", "the WAL is being replayed", [/\/restored\.restoring\/.*\/backup_label\.old$/]],
  ["restore", "only the other hosts are cleared", [/\/restored\.restoring\//, /\/var\/lib\/etcd$/]],
  ["restore", "the data is swapped", [swapped]],
  ["restore", "the restored node is being promoted", [swapped, promotionRequested]],

  // Last, because these make the database large.
  ["clone from a backup", "some files are restored", [restoredFromBackup, /\/data\.new\/base\/5\/1259$/]],
  ["clone from a backup", "some WAL is fetched", [restoredFromBackup, /\/data\.new\/pg_wal\/\w{24}/]],
  ["clone from a backup", "the server reads the backup label", [restoredFromBackup, verified, /\/data\/backup_label$/]],
];
