/** Messages of the Maintenance service. Source: etcd `api/etcdserverpb/rpc.proto`. */
import { header } from './header.ts'
import {
  bytes,
  choice,
  enumKind,
  flag,
  int,
  repeated,
  text,
  uint,
  uint32,
  unsignedId,
} from '../../lib/platform/encoding/protobuf/field.ts'
import { message, nested } from '../../lib/platform/encoding/protobuf/message.ts'

const alarmType = enumKind(['NONE', 'NOSPACE', 'CORRUPT'])

export const EtcdAlarmRequest = message({
  action: choice(1, enumKind(['GET', 'ACTIVATE', 'DEACTIVATE'])),
  memberId: unsignedId(2, 'memberID'),
  alarm: choice(3, alarmType),
})
const AlarmMember = message({ memberId: unsignedId(1, 'memberID'), alarm: choice(2, alarmType) })
export const AlarmResponse = message({ header, alarms: repeated(nested(2, () => AlarmMember)) })

export const StatusResponse = message({
  header,
  version: text(2),
  dbSize: int(3, 'dbSize'),
  leader: unsignedId(4),
  raftIndex: uint(5, 'raftIndex'),
  raftTerm: uint(6, 'raftTerm'),
  raftAppliedIndex: uint(7, 'raftAppliedIndex'),
  errors: repeated(text(8)),
  dbSizeInUse: int(9, 'dbSizeInUse'),
  isLearner: flag(10, 'isLearner'),
  storageVersion: text(11, 'storageVersion'),
  dbSizeQuota: int(12, 'dbSizeQuota'),
  downgradeInfo: nested(13, () => DowngradeInfo, 'downgradeInfo'),
})
const DowngradeInfo = message({ enabled: flag(1), targetVersion: text(2, 'targetVersion') })

export const HashResponse = message({ header, hash: uint32(2) })
export const HashKvRequest = message({ revision: int(1) })
export const HashKvResponse = message({
  header,
  hash: uint32(2),
  compactRevision: int(3),
  hashRevision: int(4),
})

export const SnapshotResponse = message({
  header,
  remainingBytes: uint(2),
  blob: bytes(3),
  version: text(4),
})

export const MoveLeaderRequest = message({ targetId: unsignedId(1, 'targetID') })

export const DowngradeRequest = message({
  action: choice(1, enumKind(['VALIDATE', 'ENABLE', 'CANCEL'])),
  version: text(2),
})
export const DowngradeResponse = message({ header, version: text(2) })
