/** Messages of the Auth service. Source: etcd `api/etcdserverpb/rpc.proto`, `api/authpb/auth.proto`. */
import { header } from './header.ts'
import {
  bytes,
  choice,
  enumKind,
  flag,
  repeated,
  text,
  uint,
} from '../../lib/platform/encoding/protobuf/field.ts'
import { message, nested } from '../../lib/platform/encoding/protobuf/message.ts'

const UserAddOptions = message({ noPassword: flag(1) })

export const EtcdPermission = message({
  permType: choice(1, enumKind(['READ', 'WRITE', 'READWRITE']), 'permType'),
  key: bytes(2),
  rangeEnd: bytes(3),
})

export const AuthStatusResponse = message({
  header,
  enabled: flag(2),
  authRevision: uint(3, 'authRevision'),
})
export const AuthenticateRequest = message({ name: text(1), password: text(2) })
export const AuthenticateResponse = message({ header, token: text(2) })

export const UserAddRequest = message({
  name: text(1),
  password: text(2),
  options: nested(3, () => UserAddOptions),
  hashedPassword: text(4, 'hashedPassword'),
})
/** Used by UserGet, UserDelete and RoleAdd. */
export const NameRequest = message({ name: text(1) })
export const UserChangePasswordRequest = message({
  name: text(1),
  password: text(2),
  hashedPassword: text(3, 'hashedPassword'),
})
export const UserGrantRoleRequest = message({ user: text(1), role: text(2) })
export const UserRevokeRoleRequest = message({ name: text(1), role: text(2) })
/** Used by RoleGet and RoleDelete. */
export const RoleRequest = message({ role: text(1) })
export const RoleGrantPermissionRequest = message({ name: text(1), perm: nested(2, () => EtcdPermission) })
export const RoleRevokePermissionRequest = message({ role: text(1), key: bytes(2), rangeEnd: bytes(3) })

/** Used by UserGet and RoleList. */
export const RolesResponse = message({ header, roles: repeated(text(2)) })
export const UserListResponse = message({ header, users: repeated(text(2)) })
export const RoleGetResponse = message({ header, perm: repeated(nested(2, () => EtcdPermission)) })
