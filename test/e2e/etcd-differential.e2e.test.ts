/**
 * Sends the same requests to etcd and to Skedia's store and compares the responses, except for cluster id,
 * member id, term and implementation-defined fields. Named cases are followed by thousands of seeded random
 * requests on a few keys.
 */
import { rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { type GrpcChannel, GrpcError } from '../../lib/platform/grpc.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { pick, type Random, seededRandom } from '../../lib/platform/random.ts'
import { etcdMethods } from '../../store/etcd-protocol/methods.ts'
import { startStoreMember } from '../../store/index.ts'
import { RealStoreCluster } from '../../harness/real/store-cluster.ts'
import { hasEtcd } from '../processes/store-tools.ts'
import { skip } from '../../lib/platform/testing/skip.ts'

t.setTimeout(300_000)

type Json = Readonly<Record<string, unknown>>
type Step = readonly [path: string, request: Json]

const platform = createNodePlatform({ component: 'e2e', logLevel: 'silent' })
const b = (text: string) => Buffer.from(text, 'latin1').toString('base64')
const basePort = 22_900

/** Implementation-defined fields. */
const ownFields = new Set(['cluster_id', 'member_id', 'raft_term'])

/** etcd 3.4 sends no header with alarms. Newer versions and Skedia do. */
function withoutHeader(path: string, json: Json): Json {
  const { header: _header, ...rest } = json
  return path === 'Maintenance/Alarm' ? rest : json
}

function comparable(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(comparable)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value)
      .filter(([key]) => !ownFields.has(key))
      .map(([key, inner]) => [key, comparable(inner)]),
  )
}

async function ask(channel: GrpcChannel, [path, request]: Step): Promise<unknown> {
  const method = defined(etcdMethods.get(`/etcdserverpb.${path}`), path)
  try {
    const response = await channel.unary(method.path, method.request.bytesFromJson(request), {
      timeoutMs: 10_000,
    })
    return comparable(withoutHeader(path, method.response.jsonFromBytes(response)))
  } catch (error) {
    if (!(error instanceof GrpcError)) throw error
    return { code: error.code, message: error.message }
  }
}

/** A watch stream and its responses so far. Event batching is implementation-defined. */
function listen(channel: GrpcChannel) {
  const method = defined(etcdMethods.get('/etcdserverpb.Watch/Watch'), 'Watch')
  const stream = channel.stream(method.path)
  /** Responses without events, in order. */
  const responses: unknown[] = []
  const events: unknown[] = []
  stream.onMessage = (message) => {
    const { events: some, ...answer } = method.response.jsonFromBytes(message)
    if (Array.isArray(some)) events.push(...some.map((event: unknown) => [answer['watch_id'], event]))
    else responses.push(comparable(answer))
  }
  return {
    output: { responses, events },
    send: (request: Json) => stream.send(method.request.bytesFromJson(request)),
    cancel: () => stream.cancel(),
  }
}

const quietMs = 200
const slowestMs = 10_000

/** Sends the requests on one stream to each server, and waits for the slower one to catch up. */
async function watched(
  both: { readonly etcd: GrpcChannel; readonly ours: GrpcChannel },
  requests: readonly Json[],
) {
  const { clock } = platform
  const theirs = listen(both.etcd)
  const own = listen(both.ours)
  const lengthOf = ({ output }: typeof own) => output.responses.length + output.events.length
  for (const request of requests) {
    theirs.send(request)
    own.send(request)
    const deadlineMs = clock.monotonicMs() + slowestMs
    for (let before = -1; clock.monotonicMs() < deadlineMs; await sleep(clock, quietMs)) {
      const length = lengthOf(own)
      if (length === before && length === lengthOf(theirs)) break
      before = length
    }
  }
  theirs.cancel()
  own.cancel()
  return { theirs: theirs.output, own: own.output }
}

const put = (key: string, value: string, more: Json = {}): Step => [
  'KV/Put',
  { key: b(key), value: b(value), ...more },
]
const range = (key: string, more: Json = {}): Step => ['KV/Range', { key: b(key), ...more }]
const remove = (key: string, more: Json = {}): Step => ['KV/DeleteRange', { key: b(key), ...more }]
const all = { range_end: b('\0') }

const named: readonly Step[] = [
  range('a'),
  put('a', '1'),
  put('a', '2', { prev_kv: true }),
  put('b', '', { prev_kv: true }),
  range('a'),
  range('a', { keys_only: true }),
  range('a', { count_only: true, ...all }),
  range('a', { ...all, limit: '1' }),
  range('a', { ...all, limit: '-1' }),
  range('a', { ...all, sort_order: 'DESCEND' }),
  range('a', { ...all, sort_order: 'DESCEND', limit: '1' }),
  range('a', { ...all, sort_target: 'MOD' }),
  range('a', { ...all, sort_order: 'DESCEND', sort_target: 'VALUE' }),
  range('a', { ...all, min_mod_revision: '3' }),
  range('a', { ...all, max_mod_revision: '3', count_only: true }),
  range('a', { ...all, min_create_revision: '4', keys_only: true }),
  range('a', { revision: '2' }),
  range('a', { revision: '99' }),
  range('a', { revision: '-5' }),
  range('', {}),
  range('b', { range_end: b('a') }),
  range('a', { range_end: b('a') }),
  range('\0', all),
  put('', 'x'),
  remove(''),
  put('a', 'x', { ignore_value: true }),
  put('a', '', { ignore_value: true, prev_kv: true }),
  put('new', '', { ignore_value: true }),
  put('new', '', { ignore_lease: true }),
  put('a', '', { lease: '77' }),
  put('a', 'y', { ignore_lease: true, lease: '77' }),
  ['Lease/LeaseGrant', { ID: '77', TTL: '600' }],
  ['Lease/LeaseGrant', { ID: '77', TTL: '600' }],
  ['Lease/LeaseGrant', { ID: '-5', TTL: '600' }],
  ['Lease/LeaseGrant', { ID: '78', TTL: '9000000001' }],
  put('leased', '1', { lease: '77' }),
  put('leased', '2', { ignore_lease: true }),
  put('leased2', '1', { lease: '-5' }),
  range('leased', all),
  ['Lease/LeaseRevoke', { ID: '77' }],
  ['Lease/LeaseRevoke', { ID: '77' }],
  ['Lease/LeaseTimeToLive', { ID: '77', keys: true }],
  ['Lease/LeaseLeases', {}],
  range('leased', all),
  remove('nothing', { prev_kv: true }),
  remove('a', { range_end: b('b'), prev_kv: true }),
  ['KV/Txn', {}],
  ['KV/Txn', { compare: [{ key: b('b'), target: 'VALUE', value: b('') }] }],
  ['KV/Txn', { compare: [{ key: b('none'), target: 'VALUE', result: 'NOT_EQUAL', value: b('x') }] }],
  ['KV/Txn', { compare: [{ key: b('none'), target: 'LEASE', lease: '0' }] }],
  [
    'KV/Txn',
    { compare: [{ key: b('a'), range_end: b('z'), target: 'VERSION', result: 'GREATER', version: '0' }] },
  ],
  ['KV/Txn', { compare: [{ key: b('a'), target: 'MOD', result: 'LESS', mod_revision: '-1' }] }],
  ['KV/Txn', { compare: [{ key: '' }] }],
  ['KV/Txn', { success: [{}] }],
  ['KV/Txn', { success: Array.from({ length: 129 }, (_, i) => ({ request_put: { key: b(`k${i}`) } })) }],
  ['KV/Txn', { success: [{ request_put: { key: b('p') } }, { request_put: { key: b('p') } }] }],
  [
    'KV/Txn',
    {
      success: [
        { request_put: { key: b('p') } },
        { request_delete_range: { key: b('a'), range_end: b('z') } },
      ],
    },
  ],
  [
    'KV/Txn',
    {
      success: [
        { request_put: { key: b('p') } },
        { request_txn: { failure: [{ request_put: { key: b('p') } }] } },
      ],
    },
  ],
  [
    'KV/Txn',
    {
      success: [
        { request_range: { key: b('p') } },
        { request_put: { key: b('p'), value: b('1'), prev_kv: true } },
        { request_range: { key: b('p') } },
        {
          request_txn: {
            compare: [{ key: b('p'), target: 'VERSION', version: '0' }],
            success: [
              { request_put: { key: b('q'), value: b('nested') } },
              { request_range: { key: b('q') } },
            ],
            failure: [{ request_put: { key: b('r') } }],
          },
        },
        { request_delete_range: { key: b('b'), prev_kv: true } },
        { request_range: { key: b('b'), ...all } },
      ],
    },
  ],
  ['KV/Txn', { success: [{ request_range: { key: b('p'), revision: '99' } }] }],
  [
    'KV/Txn',
    { success: [{ request_put: { key: b('s') } }, { request_range: { key: b('p'), revision: '99' } }] },
  ],
  ['KV/Compact', { revision: '5' }],
  ['KV/Compact', { revision: '5' }],
  ['KV/Compact', { revision: '9999' }],
  range('a', { revision: '4' }),
  range('b', { revision: '5', ...all }),
  ['KV/Txn', { success: [{ request_range: { key: b('p'), revision: '2' } }] }],
  ['Maintenance/Alarm', {}],
  ['Maintenance/Alarm', { action: 'ACTIVATE', memberID: '5', alarm: 'NOSPACE' }],
  ['Maintenance/Alarm', {}],
  put('full', '1'),
  ['KV/Txn', { success: [{ request_put: { key: b('full') } }] }],
  remove('full'),
  ['Maintenance/Alarm', { action: 'DEACTIVATE', memberID: '5', alarm: 'NOSPACE' }],
  put('full', '1'),
  put('large', 'x'.repeat(1_600_000)),
  ['Maintenance/MoveLeader', { targetID: '5' }],
  ['Cluster/MemberRemove', { ID: '5' }],
  ['Auth/UserAdd', {}],
  ['Auth/RoleAdd', {}],
  ['Auth/UserGet', { name: 'nobody' }],
  ['Auth/RoleGet', { role: 'nothing' }],
  ['Auth/UserDelete', { name: 'nobody' }],
  ['Auth/AuthEnable', {}],
  ['Auth/UserAdd', { name: 'ann', password: 'p' }],
  ['Auth/UserAdd', { name: 'ann', password: 'p' }],
  ['Auth/RoleAdd', { name: 'r' }],
  ['Auth/RoleAdd', { name: 'r' }],
  [
    'Auth/RoleGrantPermission',
    { name: 'r', perm: { permType: 'READWRITE', key: b('a'), range_end: b('b') } },
  ],
  ['Auth/RoleGet', { role: 'r' }],
  ['Auth/UserGrantRole', { user: 'ann', role: 'r' }],
  ['Auth/UserGrantRole', { user: 'ann', role: 'missing' }],
  ['Auth/UserGet', { name: 'ann' }],
  ['Auth/UserRevokeRole', { name: 'ann', role: 'missing' }],
  ['Auth/RoleRevokePermission', { role: 'r', key: b('z') }],
  ['Auth/Authenticate', { name: 'ann', password: 'p' }],
  ['Auth/UserList', {}],
  ['Auth/RoleList', {}],
  ['Auth/RoleDelete', { role: 'r' }],
  ['Auth/UserGet', { name: 'ann' }],
  ['Auth/UserDelete', { name: 'ann' }],
]

/** Random requests on five keys, mostly valid. */
class RequestGenerator {
  readonly #random: Random
  constructor(random: Random) {
    this.#random = random
  }

  #is(percent: number): boolean {
    return this.#random.int(100) < percent
  }

  #key(): string {
    return b(pick(this.#random, ['a', 'b', 'ba', 'c', '\xff']))
  }

  #end(): Json {
    return this.#is(60) ? {} : { range_end: this.#is(30) ? b('\0') : this.#key() }
  }

  #maybe(percent: number, more: () => Json): Json {
    return this.#is(percent) ? more() : {}
  }

  #put(): Json {
    const isKept = this.#is(10)
    return {
      key: this.#key(),
      ...(isKept ? { ignore_value: true } : { value: b(`${this.#random.int(4)}`) }),
      prev_kv: this.#is(40),
      ...this.#maybe(10, () => ({ lease: '900' })),
    }
  }

  #range(): Json {
    return {
      key: this.#key(),
      ...this.#end(),
      ...this.#maybe(20, () => ({ limit: `${this.#random.int(4)}` })),
      ...this.#maybe(10, () => ({ revision: `${this.#random.int(400)}` })),
      ...this.#maybe(10, () => ({ keys_only: true })),
      ...this.#maybe(10, () => ({ count_only: true })),
      ...this.#maybe(15, () => ({ sort_order: pick(this.#random, ['NONE', 'ASCEND', 'DESCEND']) })),
      ...this.#maybe(15, () => ({ sort_target: pick(this.#random, ['KEY', 'CREATE', 'MOD']) })),
      ...this.#maybe(10, () => ({ min_mod_revision: `${this.#random.int(400)}` })),
      ...this.#maybe(10, () => ({ max_create_revision: `${this.#random.int(400)}` })),
    }
  }

  #delete(): Json {
    return { key: this.#key(), ...this.#end(), prev_kv: this.#is(50) }
  }

  /**
   * Uses only bounded, non-empty ranges. For others, Skedia detects a conflict with a put in the same
   * transaction and etcd does not.
   */
  #deleteInTxn(): Json {
    return {
      key: this.#key(),
      prev_kv: this.#is(50),
      ...this.#maybe(40, () => ({ range_end: b('\xff\xff') })),
    }
  }

  #operation(depth: number): Json {
    const which = this.#random.int(depth > 0 ? 4 : 3)
    if (which === 0) return { request_put: this.#put() }
    if (which === 1) return { request_range: this.#range() }
    if (which === 2) return { request_delete_range: this.#deleteInTxn() }
    return { request_txn: this.#txn(depth - 1) }
  }

  #operations(depth: number): readonly Json[] {
    return Array.from({ length: this.#random.int(4) }, () => this.#operation(depth))
  }

  #compare(): Json {
    const target = pick(this.#random, ['VERSION', 'CREATE', 'MOD', 'VALUE'])
    const number = `${this.#random.int(6)}`
    const value = {
      VERSION: { version: number },
      CREATE: { create_revision: number },
      MOD: { mod_revision: number },
      VALUE: { value: b(number) },
    }[target]
    const result = pick(this.#random, ['EQUAL', 'GREATER', 'LESS', 'NOT_EQUAL'])
    return { key: this.#key(), ...this.#end(), target, result, ...value }
  }

  #txn(depth: number): Json {
    const compare = Array.from({ length: this.#random.int(3) }, () => this.#compare())
    return { compare, success: this.#operations(depth), failure: this.#operations(depth) }
  }

  step(): Step {
    const which = this.#random.int(100)
    if (which < 25) return ['KV/Put', this.#put()]
    if (which < 50) return ['KV/Range', this.#range()]
    if (which < 60) return ['KV/DeleteRange', this.#delete()]
    if (which < 98) return ['KV/Txn', this.#txn(2)]
    return ['KV/Compact', { revision: `${this.#random.int(200)}` }]
  }
}

if (!hasEtcd()) {
  skip(t, 'needs etcd (Debian package etcd-server)')
} else {
  const directory = `${tmpdir()}/skedia-e2e-differential`
  const open = (port: number) =>
    platform.network.grpcChannel({
      address: { host: '127.0.0.1', port },
      connectTimeoutMs: 5_000,
      messageBytesMax: 2 ** 30,
    })
  const both = async () => {
    rmSync(directory, { recursive: true, force: true })
    const etcd = new RealStoreCluster({
      program: 'etcd',
      dir: `${directory}/etcd`,
      basePort,
      flags: ['--heartbeat-interval=50', '--election-timeout=500'],
    })
    await etcd.start(1)
    const member = await startStoreMember(platform, {
      name: 'm1',
      dataDir: `${directory}/m1`,
      initialCluster: [{ name: 'm1', address: { host: '127.0.0.1', port: basePort + 11 } }],
      initialClusterToken: 'differential',
      listenPeer: { host: '127.0.0.1', port: basePort + 11 },
      listenClient: { host: '127.0.0.1', port: basePort + 10 },
      tls: undefined,
      peerTls: undefined,
      backend: 'level',
    })
    const channels = { etcd: open(basePort), ours: open(basePort + 10) }
    const areReady = async () => {
      const status = [await ask(channels.etcd, range('x')), await ask(channels.ours, range('x'))]
      return status.every((response) => JSON.stringify(response).includes('revision'))
    }
    while (!(await areReady())) await sleep(platform.clock, 100)
    const close = async () => {
      channels.etcd.close()
      channels.ours.close()
      await member.close()
      await etcd.close()
      rmSync(directory, { recursive: true, force: true })
    }
    return { ...channels, close }
  }

  void t.test("each named request gets etcd's response", async (t) => {
    const { etcd, ours, close } = await both()
    for (const step of named) {
      const theirs = await ask(etcd, step)
      const own = await ask(ours, step)
      t.same(own, theirs, JSON.stringify(step).slice(0, 200))
    }
    await close()
  })

  void t.test('watches are created, refused, filtered and cancelled as in etcd', async (t) => {
    const { etcd, ours, close } = await both()
    const writes = [put('a', '1'), put('b', '1'), put('a', '2'), remove('a', all), put('c', '1')]
    for (const step of [...writes, ['KV/Compact', { revision: '4' }] as const]) {
      t.same(await ask(ours, step), await ask(etcd, step))
    }
    const create = (more: Json) => ({ create_request: { key: b('a'), ...all, ...more } })
    const requests = [
      create({}),
      create({ start_revision: '5', prev_kv: true }),
      create({ start_revision: '4', filters: ['NODELETE'] }),
      create({ start_revision: '2', watch_id: '77' }),
      create({ start_revision: '99', watch_id: '78' }),
      create({ watch_id: '78' }),
      { create_request: { key: b('b'), range_end: b('a') } },
      { create_request: { start_revision: '6' } },
      { create_request: { key: b('c'), start_revision: '6', fragment: true } },
      { cancel_request: { watch_id: '78' } },
      { cancel_request: { watch_id: '78' } },
      {},
    ]
    for (const request of requests) {
      const { own, theirs } = await watched({ etcd, ours }, [request])
      t.same(own, theirs, JSON.stringify(request))
    }
    const { own, theirs } = await watched({ etcd, ours }, requests)
    t.same(own, theirs, 'all on one stream')
    await close()
  })

  void t.test("3,000 random requests get etcd's responses", async (t) => {
    const { etcd, ours, close } = await both()
    const draw = new RequestGenerator(seededRandom(20_261_128n))
    const grant: Step = ['Lease/LeaseGrant', { ID: '900', TTL: '9000' }]
    t.same(await ask(ours, grant), await ask(etcd, grant))
    for (let i = 0; i < 3_000; i += 1) {
      const step = draw.step()
      const [theirs, own] = await Promise.all([ask(etcd, step), ask(ours, step)])
      if (JSON.stringify(theirs) === JSON.stringify(own)) continue
      t.same(own, theirs, `${i}: ${JSON.stringify(step)}`)
      break
    }
    t.same(await ask(ours, range('\0', all)), await ask(etcd, range('\0', all)), 'the final states are equal')
    for (const filters of [[], ['NOPUT'], ['NODELETE']]) {
      const create = { key: b('\0'), ...all, start_revision: '201', prev_kv: true, filters }
      const { own, theirs } = await watched({ etcd, ours }, [{ create_request: create }])
      t.same(own, theirs, `filters ${filters.join()}`)
    }
    await close()
  })
}
