import t from 'tap'
import { defined } from '../../../lib/platform/assert.ts'
import { type HttpClient, NetworkError } from '../../../lib/platform/network.ts'
import { createNodeMetrics } from '../../../lib/platform/node/metrics.ts'
import { ClusterFixture, type FixtureOptions } from '../../cluster.fixture.ts'
import { createGateway } from './gateway.ts'

const base64 = (text: string) => Buffer.from(text).toString('base64')

interface Responder {
  readonly status: number
  readonly text: string
  readonly headers: Readonly<Record<string, string>>
}

/** Starts a cluster that serves plain HTTP. */
async function served(options: FixtureOptions) {
  const metrics = createNodeMetrics()
  const cluster = new ClusterFixture({
    ...options,
    config: { tls: undefined, ...options.config },
    platform: (platform) => ({ ...platform, metrics }),
  })
  await cluster.start()
  const leader = await cluster.waitForLeader()
  await cluster.waitUntilFormed()
  const { platform } = cluster.world.startProcess({ name: 'curl', machine: cluster.world.machine('curl') })
  const http: HttpClient = platform.network.httpClient({ connectTimeoutMs: 1000 })
  const invoke = (at: string, path: string, body?: string): Promise<Responder> =>
    cluster.settle(
      (async () => {
        const method = body === undefined ? 'GET' : 'POST'
        const response = await http.request({
          method,
          url: `http://${at}${path}`,
          ...(body === undefined ? {} : { body }),
        })
        let text = ''
        for (let chunk = await response.body.read(); chunk; chunk = await response.body.read())
          text += new TextDecoder().decode(chunk)
        return { status: response.status, text, headers: response.headers }
      })(),
    )
  return { cluster, leader, http, invoke, at: `${leader.name}:2379` }
}

void t.test('the gateway maps requests, responses and errors as grpc-gateway does', async (t) => {
  const { invoke, at } = await served({ seed: 1n, members: 1 })
  const put = await invoke(at, '/v3/kv/put', JSON.stringify({ key: base64('foo'), value: base64('bar') }))
  t.equal(put.status, 200)
  t.match(JSON.parse(put.text), { header: { revision: '2', cluster_id: /^\d+$/ } })
  t.equal(put.headers['access-control-allow-origin'], '*')
  const range = await invoke(at, '/v3/kv/range', JSON.stringify({ key: base64('foo'), unheardOf: 1 }))
  t.match(JSON.parse(range.text), {
    kvs: [
      { key: base64('foo'), value: base64('bar'), create_revision: '2', mod_revision: '2', version: '1' },
    ],
    count: '1',
  })
  t.notMatch(range.text, /more|lease/)
  const cases = [
    ['/v3/kv/range', '{}', 400, 3, 'etcdserver: key is not provided'],
    ['/v3/kv/range', '', 400, 3, 'etcdserver: key is not provided'],
    ['/v3/kv/range', `{"key":"${base64('foo')}","revision":"99"}`, 400, 11, /required revision is a future/],
    ['/v3/kv/range', 'xx', 400, 3, "invalid character 'x' looking for beginning of value"],
    ['/v3/kv/range', '{"key"', 400, 3, 'unexpected EOF'],
    ['/v3/kv/range', '{"key":"###"}', 400, 3, /base64/],
    ['/v3/lease/revoke', `{"ID":"${'9'.repeat(21)}"}`, 400, 3, /cannot unmarshal .* into a 64-bit integer/],
    ['/v3/lease/revoke', '{"ID":"55"}', 404, 5, 'etcdserver: requested lease not found'],
    ['/v3/auth/enable', '{}', 412, 9, 'etcdserver: root user does not exist'],
    ['/v3/watch', '{"create_request":{"start_revision":"zz"}}', 500, 2, /zz/],
  ] as const
  for (const [path, body, status, code, message] of cases) {
    const response = await invoke(at, path, body)
    t.equal(response.status, status, `${path} ${body}`)
    t.match(JSON.parse(response.text), { code, message, error: message }, body)
  }
  t.match(await invoke(at, '/v3/kv/range'), { status: 405, text: 'Method Not Allowed\n' })
  t.match(await invoke(at, '/v3/nothing', '{}'), { status: 404, text: 'Not Found\n' })
  t.match(await invoke(at, '/nothing'), { status: 404, text: '404 page not found\n' })
  t.match(JSON.parse((await invoke(at, '/debug/vars')).text), { 'raft.status': { term: Number } })
  t.match(JSON.parse((await invoke(at, '/version')).text), { etcdserver: /^3\./, etcdcluster: /^3\./ })
})

void t.test('an excessively nested message is rejected', async (t) => {
  const { invoke, at, cluster } = await served({ seed: 6n, members: 1 })
  for (const [depth, message] of [
    [150, /nested too deeply/],
    [50_000, /exceeded max depth/],
  ] as const) {
    const body = `${'{"success":[{"requestTxn":'.repeat(depth)}{}${'}]}'.repeat(depth)}`
    t.match(JSON.parse((await invoke(at, '/v3/kv/txn', body)).text), { message }, `${depth} levels`)
  }
  t.same(cluster.world.violations, [])
})

void t.test('an oversized body is rejected regardless of its contents', async (t) => {
  const { invoke, at } = await served({ seed: 2n, members: 1 })
  const response = await invoke(at, '/v3/kv/put', `{"key":"${'A'.repeat(5_000_000)}"}`)
  t.equal(response.status, 429)
  t.match(JSON.parse(response.text), { code: 8, message: /received message larger than max/ })
})

void t.test('a watch writes one line per response until the client disconnects', async (t) => {
  const { invoke, at, http, cluster, leader } = await served({ seed: 3n, members: 1 })
  const body = JSON.stringify({ create_request: { key: base64('foo') } })
  const response = await cluster.settle(
    http.request({ method: 'POST', url: `http://${at}/v3/watch`, body: `${body} {"progress_request":{}}` }),
  )
  const next = async (): Promise<unknown> => {
    const chunk = await cluster.settle(response.body.read())
    return JSON.parse(new TextDecoder().decode(chunk))
  }
  t.match(await next(), { result: { created: true } })
  t.match(await next(), { result: { watch_id: '-1' } })
  await invoke(at, '/v3/kv/put', JSON.stringify({ key: base64('foo'), value: base64('1') }))
  t.match(await next(), { result: { events: [{ kv: { key: base64('foo'), value: base64('1') } }] } })
  const watchers = () => leader.member?.inspect.service.watches.hub.watcherCount
  t.equal(watchers(), 1)
  response.body.cancel()
  t.ok(await cluster.world.runUntil(() => watchers() === 0, 1000))
})

void t.test('an oversized range response is rejected, but pages and write responses are not', async (t) => {
  const { invoke, at } = await served({ seed: 7n, members: 1 })
  for (let key = 0; key < 9; key += 1)
    await invoke(
      at,
      '/v3/kv/put',
      JSON.stringify({ key: base64(`k${key}`), value: base64('v'.repeat(1_000_000)) }),
    )
  const all = { key: base64('k'), range_end: base64('l') }
  const whole = await invoke(at, '/v3/kv/range', JSON.stringify(all))
  t.match(JSON.parse(whole.text), { code: 8, message: /set a limit/ })
  const page = await invoke(at, '/v3/kv/range', JSON.stringify({ ...all, limit: 2 }))
  t.match(JSON.parse(page.text), { count: '9', kvs: { length: 2 } })
  const gone = await invoke(at, '/v3/kv/deleterange', JSON.stringify({ ...all, prev_kv: true }))
  t.match(JSON.parse(gone.text), { deleted: '9', prev_kvs: { length: 9 } })
})

void t.test('a call is not started if its client has already disconnected', async (t) => {
  let started = 0
  const gateway = createGateway({ grpc: () => (started += 1), messageBytesMax: 1000 })
  for (const url of ['/v3/watch', '/v3/lock/lock']) {
    const gone = new AbortController()
    const read = () => {
      const isFirst = !gone.signal.aborted
      gone.abort()
      return Promise.resolve(isFirst ? Buffer.from('{}') : undefined)
    }
    const response = await gateway({
      method: 'POST',
      url,
      headers: {},
      body: { read, cancel: () => {} },
      peer: undefined,
      remote: { host: 'client', port: 1 },
      signal: gone.signal,
    })
    t.equal(response.status, 408)
  }
  t.equal(started, 0)
})

void t.test('a client that disconnects in the middle of its body is no failure of the server', async (t) => {
  const gateway = createGateway({ grpc: () => t.fail('a call started'), messageBytesMax: 1000 })
  const reset = new NetworkError({ code: 'ECONNRESET', message: 'reset', maybeDelivered: true })
  for (const url of ['/v3/watch', '/v3/kv/put']) {
    const response = await gateway({
      method: 'POST',
      url,
      headers: {},
      body: { read: () => Promise.reject(reset), cancel: () => {} },
      peer: undefined,
      remote: { host: 'client', port: 1 },
      signal: new AbortController().signal,
    })
    t.equal(response.status, 408)
  }
})

void t.test('health is false with an alarm that is not excluded, and without a leader', async (t) => {
  const { invoke, cluster, leader } = await served({ seed: 4n })
  const at = `${leader.name}:2379`
  t.match(await invoke(at, '/health'), { status: 200, text: '{"health":"true","reason":""}' })
  t.match(await invoke(at, '/health', '{}'), { status: 405, headers: { allow: 'GET' } })
  await invoke(at, '/v3/maintenance/alarm', '{"action":"ACTIVATE","memberID":"255","alarm":"NOSPACE"}')
  t.match(await invoke(at, '/health'), { status: 503, text: '{"health":"false","reason":"ALARM NOSPACE"}\n' })
  t.match(await invoke(at, '/health?exclude=NOSPACE'), { status: 200 })
  t.match(await invoke(at, '/readyz'), { status: 200, text: 'ok\n' })
  await invoke(at, '/v3/maintenance/alarm', '{"action":"DEACTIVATE","memberID":"255","alarm":"NOSPACE"}')
  const left = defined(cluster.members[0], 'member')
  await cluster.world.runUntil(() => left.member?.inspect.machine.state.alarms.size === 0, 1000)
  for (const member of cluster.members.slice(1)) cluster.kill(member)
  await cluster.world.runUntil(() => left.member?.status().leaderId === undefined, 10_000)
  const alone = `${left.name}:2379`
  t.match(await invoke(alone, '/health'), {
    status: 503,
    text: '{"health":"false","reason":"RAFT NO LEADER"}\n',
  })
  t.match(await invoke(alone, '/health?serializable=true'), { status: 200 })
  t.match(await invoke(alone, '/livez'), { status: 200, text: 'ok\n' })
  const ready = await invoke(alone, '/readyz')
  t.equal(ready.status, 503)
  t.match(ready.text, /\[\+\]serializable_read ok\n\[-\]linearizable_read failed: .+\n\[\+\]non_learner ok\n/)
  t.match(await invoke(alone, '/readyz/serializable_read'), { status: 200 })
  t.match(await invoke(alone, '/readyz/linearizable_read'), { status: 503 })
  t.match(await invoke(alone, '/readyz?exclude=linearizable_read&verbose'), {
    status: 200,
    text: '[+]data_corruption ok\n[+]serializable_read ok\n[+]non_learner ok\nok\n',
  })
  t.match(await invoke(alone, '/readyz/nothing'), { status: 404 })
})

void t.test("metrics use etcd's names, and the metrics port does not serve the API", async (t) => {
  const { invoke, at, cluster } = await served({
    seed: 5n,
    members: 1,
    config: { listenMetrics: [{ address: { host: 'm1', port: 2381 }, tls: undefined }] },
  })
  await invoke(at, '/v3/kv/put', JSON.stringify({ key: base64('foo'), value: base64('1') }))
  const { platform } = cluster.world.startProcess({ name: 'c', machine: cluster.world.machine('c') })
  const channel = platform.network.grpcChannel({
    address: { host: 'm1', port: 2379 },
    connectTimeoutMs: 1000,
    messageBytesMax: 1000,
  })
  await cluster.settle(channel.unary('/etcdserverpb.KV/Range', new Uint8Array([10, 1, 97])))
  await cluster.settle(channel.unary('/etcdserverpb.KV/Range', new Uint8Array()).catch(() => {}))
  await invoke(at, '/v3/kv/put', JSON.stringify({ key: base64('bar') }))
  await invoke(at, '/v3/kv/deleterange', JSON.stringify({ key: base64('bar') }))
  await cluster.world.runUntil(() => false, 1000)
  const { text } = await invoke('m1:2381', '/metrics')
  t.match(text, /^etcd_server_has_leader 1$/m)
  t.match(text, /^etcd_mvcc_put_total 2$/m)
  t.match(text, /^etcd_mvcc_delete_total 1$/m)
  t.match(text, 'etcd_cluster_version{cluster_version="3.6"} 1')
  t.match(text, /^etcd_server_is_leader 1$/m)
  t.match(text, /^etcd_server_leader_changes_seen_total 1$/m)
  t.match(text, /^etcd_disk_wal_fsync_duration_seconds_count [1-9]/m)
  t.match(text, /^etcd_mvcc_db_total_size_in_use_in_bytes [1-9]/m)
  const range = 'grpc_method="Range",grpc_service="etcdserverpb.KV",grpc_type="unary"'
  t.match(text, `grpc_server_started_total{${range}} 2`)
  t.match(text, 'grpc_server_handled_total{grpc_code="OK",' + range + '} 1')
  t.match(text, 'grpc_server_handled_total{grpc_code="InvalidArgument",' + range + '} 1')
  t.match(await invoke('m1:2381', '/health'), { status: 200 })
  t.match(await invoke('m1:2381', '/v3/kv/range', '{}'), { status: 404 })
})
