import t from 'tap'
import * as table from '../../etcd-protocol/auth.ts'
import { Empty } from '../../etcd-protocol/header.ts'
import type { ProtobufMessage } from '../../../lib/platform/encoding/protobuf/message.ts'
import { bytesOfText, EtcdWorld, textOfBytes } from './etcd-world.fixture.ts'

const b = bytesOfText

async function start(seed: bigint) {
  const world = new EtcdWorld({ seed, members: 1 })
  await world.start()
  const call = <Out, In>(method: string, requests: ProtobufMessage<Out, In>, request: In, token?: string) =>
    world
      .at()
      .raw(`/etcdserverpb.Auth/${method}`, requests.encode(request), token === undefined ? {} : { token })
  const tokenOf = async (name: string, password: string) => {
    const { sent } = await call('Authenticate', table.AuthenticateRequest, { name, password })
    return table.AuthenticateResponse.decode(sent[0] ?? b('')).token
  }
  return { world, call, tokenOf }
}

void t.test('users, roles and permissions can be created, listed and deleted', async (t) => {
  const { call } = await start(1n)
  const ok = async (response: ReturnType<typeof call>) => t.equal((await response).status?.message, '')
  await ok(call('UserAdd', table.UserAddRequest, { name: 'ann', password: 'p' }))
  await ok(call('UserAdd', table.UserAddRequest, { name: 'cert', options: { noPassword: true } }))
  await ok(call('RoleAdd', table.NameRequest, { name: 'reader' }))
  const perm = { permType: 'READ' as const, key: b('a'), rangeEnd: b('b') }
  await ok(call('RoleGrantPermission', table.RoleGrantPermissionRequest, { name: 'reader', perm }))
  await ok(call('UserGrantRole', table.UserGrantRoleRequest, { user: 'ann', role: 'reader' }))
  const role = table.RoleGetResponse.decode(
    (await call('RoleGet', table.RoleRequest, { role: 'reader' })).sent[0] ?? b(''),
  )
  t.same(
    role.perm.map(({ permType, key, rangeEnd }) => [permType, textOfBytes(key), textOfBytes(rangeEnd)]),
    [['READ', 'a', 'b']],
  )
  const user = (await call('UserGet', table.NameRequest, { name: 'ann' })).sent[0] ?? b('')
  t.same(table.RolesResponse.decode(user).roles, ['reader'])
  const users = (await call('UserList', Empty, {})).sent[0] ?? b('')
  t.same(table.UserListResponse.decode(users).users, ['ann', 'cert'])
  const roles = (await call('RoleList', Empty, {})).sent[0] ?? b('')
  t.same(table.RolesResponse.decode(roles).roles, ['reader'])
  await ok(call('UserChangePassword', table.UserChangePasswordRequest, { name: 'ann', password: 'q' }))
  await ok(
    call('RoleRevokePermission', table.RoleRevokePermissionRequest, {
      role: 'reader',
      key: b('a'),
      rangeEnd: b('b'),
    }),
  )
  await ok(call('UserRevokeRole', table.UserRevokeRoleRequest, { name: 'ann', role: 'reader' }))
  await ok(call('RoleDelete', table.RoleRequest, { role: 'reader' }))
  await ok(call('UserDelete', table.NameRequest, { name: 'ann' }))
})

void t.test("auth responses and errors match etcd's", async (t) => {
  const { call, tokenOf } = await start(2n)
  const refused = async (response: ReturnType<typeof call>, code: number, message: string) =>
    t.match((await response).status, { code, message: `etcdserver: ${message}` })
  await refused(call('AuthEnable', Empty, {}), 9, 'root user does not exist')
  await refused(call('UserAdd', table.UserAddRequest, {}), 3, 'user name is empty')
  await refused(call('UserGet', table.NameRequest, { name: 'x' }), 9, 'user name not found')
  await refused(call('RoleAdd', table.NameRequest, {}), 3, 'role name is empty')
  await refused(call('RoleGet', table.RoleRequest, { role: 'x' }), 9, 'role name not found')
  await refused(
    call('RoleGrantPermission', table.RoleGrantPermissionRequest, { name: 'x' }),
    3,
    'permission not given',
  )
  await call('UserAdd', table.UserAddRequest, { name: 'root', password: 'r' })
  await refused(call('UserAdd', table.UserAddRequest, { name: 'root' }), 9, 'user name already exists')
  await refused(call('AuthEnable', Empty, {}), 9, 'root user does not have root role')
  await call('RoleAdd', table.NameRequest, { name: 'root' })
  await call('UserGrantRole', table.UserGrantRoleRequest, { user: 'root', role: 'root' })
  await call('UserAdd', table.UserAddRequest, { name: 'ann', password: 'p' })
  t.equal((await call('AuthEnable', Empty, {})).status?.code, 0)
  const status = table.AuthStatusResponse.decode((await call('AuthStatus', Empty, {})).sent[0] ?? b(''))
  t.equal(status.enabled, true)
  t.ok(status.authRevision > 1)
  const wrong = { name: 'root', password: 'no' }
  await refused(
    call('Authenticate', table.AuthenticateRequest, wrong),
    3,
    'authentication failed, invalid user ID or password',
  )
  await refused(call('UserList', Empty, {}), 3, 'user name is empty')
  await refused(call('UserList', Empty, {}, 'invented.1'), 16, 'invalid auth token')
  // Clients send their expired token along with the request for a new one.
  const right = call('Authenticate', table.AuthenticateRequest, { name: 'ann', password: 'p' }, 'invented.1')
  t.match((await right).status, { code: 0 })
  await refused(call('UserList', Empty, {}, await tokenOf('ann', 'p')), 7, 'permission denied')
  t.equal((await call('UserList', Empty, {}, await tokenOf('root', 'r'))).status?.code, 0)
})
