/** The gRPC Auth service. Source: etcd `v3rpc/auth.go`. */
import type { Permission } from '../../auth/actions.ts'
import {
  AuthenticateRequest,
  AuthenticateResponse,
  AuthStatusResponse,
  NameRequest,
  type EtcdPermission as PermissionTable,
  RoleGetResponse,
  RoleGrantPermissionRequest,
  RoleRequest,
  RoleRevokePermissionRequest,
  RolesResponse,
  UserAddRequest,
  UserChangePasswordRequest,
  UserGrantRoleRequest,
  UserListResponse,
  UserRevokeRoleRequest,
} from '../../etcd-protocol/auth.ts'
import { HeaderOnly } from '../../etcd-protocol/header.ts'
import type { Read, Written } from '../../../lib/platform/encoding/protobuf/message.ts'
import { fromKeyText, toKeyText } from '../../mvcc/key.ts'
import { type CallHandler, type EtcdContext, type GrpcReply, unary } from './calls.ts'

export function authMethods(context: EtcdContext): Readonly<Record<string, CallHandler>> {
  return { ...switchMethods(context), ...userMethods(context), ...roleMethods(context) }
}

function done({ replies }: EtcdContext, reply: GrpcReply) {
  return reply.onResult(({ revision }: { readonly revision: number }) =>
    reply.send(HeaderOnly.encode({ header: replies.header(revision) })),
  )
}

function switchMethods(context: EtcdContext): Readonly<Record<string, CallHandler>> {
  const { replies } = context
  const { auth } = context.service
  return {
    AuthEnable: unary(context, (_message, reply) => auth.enable(reply.caller, done(context, reply))),
    AuthDisable: unary(context, (_message, reply) => auth.disable(reply.caller, done(context, reply))),
    AuthStatus: unary(context, (_message, reply) =>
      auth.status(
        reply.onResult(({ revision, isEnabled, authRevision }) =>
          reply.send(
            AuthStatusResponse.encode({ header: replies.header(revision), enabled: isEnabled, authRevision }),
          ),
        ),
      ),
    ),
    Authenticate: unary(context, (message, reply) => {
      const { name, password } = AuthenticateRequest.decode(message)
      auth.authenticate(
        { user: name, password },
        reply.onResult(({ revision, token }) =>
          reply.send(AuthenticateResponse.encode({ header: replies.header(revision), token })),
        ),
      )
    }),
  }
}

function userMethods(context: EtcdContext): Readonly<Record<string, CallHandler>> {
  const { replies } = context
  const { auth } = context.service
  return {
    UserAdd: unary(context, (message, reply) => {
      const { name, password, options } = UserAddRequest.decode(message)
      const request = { user: name, password: options?.noPassword ? undefined : password }
      auth.userAdd(request, reply.caller, done(context, reply))
    }),
    UserGet: unary(context, (message, reply) =>
      auth.userGet(
        NameRequest.decode(message).name,
        reply.caller,
        reply.onResult(({ revision, roles }) =>
          reply.send(RolesResponse.encode({ header: replies.header(revision), roles })),
        ),
      ),
    ),
    UserList: unary(context, (_message, reply) =>
      auth.userList(
        reply.caller,
        reply.onResult(({ revision, users }) =>
          reply.send(UserListResponse.encode({ header: replies.header(revision), users })),
        ),
      ),
    ),
    UserDelete: unary(context, (message, reply) =>
      auth.userDelete(NameRequest.decode(message).name, reply.caller, done(context, reply)),
    ),
    UserChangePassword: unary(context, (message, reply) => {
      const { name, password } = UserChangePasswordRequest.decode(message)
      auth.userChangePassword({ user: name, password }, reply.caller, done(context, reply))
    }),
    UserGrantRole: unary(context, (message, reply) =>
      auth.userGrantRole(UserGrantRoleRequest.decode(message), reply.caller, done(context, reply)),
    ),
    UserRevokeRole: unary(context, (message, reply) => {
      const { name, role } = UserRevokeRoleRequest.decode(message)
      auth.userRevokeRole({ user: name, role }, reply.caller, done(context, reply))
    }),
  }
}

function roleMethods(context: EtcdContext): Readonly<Record<string, CallHandler>> {
  const { replies } = context
  const { auth } = context.service
  return {
    RoleAdd: unary(context, (message, reply) =>
      auth.roleAdd(NameRequest.decode(message).name, reply.caller, done(context, reply)),
    ),
    RoleGet: unary(context, (message, reply) =>
      auth.roleGet(
        RoleRequest.decode(message).role,
        reply.caller,
        reply.onResult(({ revision, permissions }) =>
          reply.send(
            RoleGetResponse.encode({ header: replies.header(revision), perm: permissions.map(toPermission) }),
          ),
        ),
      ),
    ),
    RoleList: unary(context, (_message, reply) =>
      auth.roleList(
        reply.caller,
        reply.onResult(({ revision, roles }) =>
          reply.send(RolesResponse.encode({ header: replies.header(revision), roles })),
        ),
      ),
    ),
    RoleDelete: unary(context, (message, reply) =>
      auth.roleDelete(RoleRequest.decode(message).role, reply.caller, done(context, reply)),
    ),
    RoleGrantPermission: unary(context, (message, reply) => {
      const { name, perm } = RoleGrantPermissionRequest.decode(message)
      auth.roleGrantPermission(
        { role: name, permission: perm && fromPermission(perm) },
        reply.caller,
        done(context, reply),
      )
    }),
    RoleRevokePermission: unary(context, (message, reply) => {
      const { role, key, rangeEnd } = RoleRevokePermissionRequest.decode(message)
      auth.roleRevokePermission(
        { role, key: toKeyText(key), rangeEnd: toKeyText(rangeEnd) },
        reply.caller,
        done(context, reply),
      )
    }),
  }
}

const types = { READ: 'read', WRITE: 'write', READWRITE: 'readwrite' } as const
const names = { read: 'READ', write: 'WRITE', readwrite: 'READWRITE' } as const

/** Returns undefined for an unknown permission type. */
function fromPermission({ permType, key, rangeEnd }: Read<typeof PermissionTable>): Permission | undefined {
  if (permType === 'UNKNOWN') return undefined
  return { type: types[permType], key: toKeyText(key), rangeEnd: toKeyText(rangeEnd) }
}

function toPermission({ type, key, rangeEnd }: Permission): Written<typeof PermissionTable> {
  return { permType: names[type], key: fromKeyText(key), rangeEnd: fromKeyText(rangeEnd) }
}
