import t from 'tap'
import { Empty } from '../../etcd-protocol/header.ts'
import { HealthCheckRequest, HealthCheckResponse, HealthListResponse } from '../../etcd-protocol/health.ts'
import {
  EtcdAlarmRequest,
  AlarmResponse,
  DowngradeRequest,
  HashKvResponse,
  StatusResponse,
} from '../../etcd-protocol/maintenance.ts'
import { bytesOfText, EtcdWorld } from './etcd-world.fixture.ts'

const path = (method: string) => `/etcdserverpb.Maintenance/${method}`

void t.test('status reports versions, sizes, leader, indexes and alarms', async (t) => {
  const world = new EtcdWorld({ seed: 1n })
  const leader = await world.start()
  await world.put('a', '1')
  const follower = world.cluster.members.find((member) => member !== leader)
  const invoke = () => world.at(follower).unary(path('Status'), [Empty, StatusResponse], {})
  const status = await invoke()
  t.match(status, { version: /^3\.\d+\.\d+$/, leader: leader.member?.id, isLearner: false, errors: [] })
  t.ok(status.dbSize > 0 && status.dbSizeInUse > 0 && status.dbSizeQuota > 0)
  t.ok(status.raftIndex > 0 && status.raftAppliedIndex > 0 && status.raftTerm > 0)
  const memberId = '00000000000000ff'
  const alarm = [EtcdAlarmRequest, AlarmResponse] as const
  const raise = { action: 'ACTIVATE', memberId, alarm: 'NOSPACE' } as const
  const raised = await world.at().unary(path('Alarm'), alarm, raise)
  t.match(raised.alarms, [{ memberId, alarm: 'NOSPACE' }])
  t.match(await world.at().unary(path('Alarm'), alarm, {}), { alarms: [{ memberId, alarm: 'NOSPACE' }] })
  await world.at().until(() => follower?.member?.status().alarms?.length === 1)
  t.same((await invoke()).errors, ['memberID:255 alarm:NOSPACE '])
  await t.rejects(world.put('a', '2'), { code: 8, message: 'etcdserver: mvcc: database space exceeded' })
  t.match(await world.deleteRange({ key: bytesOfText('a') }), { deleted: 1 })
  await world.at().unary(path('Alarm'), alarm, { ...raise, action: 'DEACTIVATE' })
  t.match(await world.put('a', '3'), { header: {} })
})

void t.test('a new store reports a size in use, a hash and a compact revision', async (t) => {
  const world = new EtcdWorld({ seed: 4n, members: 1 })
  await world.start()
  t.ok((await world.at().unary(path('Status'), [Empty, StatusResponse], {})).dbSizeInUse > 0)
  t.match(await world.at().unary(path('HashKV'), [Empty, HashKvResponse], {}), {
    hash: 1_084_519_789,
    compactRevision: -1,
    hashRevision: 1,
  })
})

void t.test('every downgrade request is rejected', async (t) => {
  const world = new EtcdWorld({ seed: 2n, members: 1 })
  await world.start()
  const invoke = (request: Parameters<typeof DowngradeRequest.encode>[0]) =>
    world.at().raw(path('Downgrade'), DowngradeRequest.encode(request))
  t.match((await invoke({ action: 'VALIDATE', version: '3.4.0' })).status, {
    code: 3,
    message: 'etcdserver: invalid downgrade target version',
  })
  t.match((await invoke({ action: 'ENABLE', version: 'old' })).status, {
    message: 'etcdserver: wrong downgrade target version format',
  })
  t.match((await invoke({ action: 'CANCEL' })).status, {
    code: 9,
    message: 'etcdserver: no inflight downgrade job',
  })
})

void t.test('the health service reports SERVING and rejects unknown service names', async (t) => {
  const world = new EtcdWorld({ seed: 3n, members: 1 })
  await world.start()
  const check = [HealthCheckRequest, HealthCheckResponse] as const
  t.match(await world.at().unary('/grpc.health.v1.Health/Check', check, {}), { status: 'SERVING' })
  await t.rejects(world.at().unary('/grpc.health.v1.Health/Check', check, { service: 'x' }), {
    code: 5,
    message: 'unknown service',
  })
  const { statuses } = await world.at().unary('/grpc.health.v1.Health/List', [Empty, HealthListResponse], {})
  t.same(statuses, [
    { key: '', value: { status: 'SERVING' } },
    { key: 'etcdserverpb.Health', value: { status: 'SERVING' } },
  ])
  const watch = world.at().stream('/grpc.health.v1.Health/Watch')
  watch.onMessage(HealthCheckRequest.encode({ service: 'x' }))
  t.match(HealthCheckResponse.decode(watch.sent[0] ?? bytesOfText('')), { status: 'SERVICE_UNKNOWN' })
  t.equal(watch.status, undefined)
})
