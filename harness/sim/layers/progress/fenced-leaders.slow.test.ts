/** Real candidates on real apiservers. The rules are those of `harness/spec/tla/Terms.tla`. */
import t from 'tap'
import { termRecordOf } from '../../../../lib/api/coordination/leader-term.ts'
import { leases } from '../../../../lib/api/coordination/lease.ts'
import { configMaps } from '../../../../lib/api/core/config-map.ts'
import { ServerWorld } from '../../../../apiserver/server.fixture.ts'
import {
  type ComponentClient,
  createApiClient,
  fencedClient,
  type LeaderElectionOptions,
  runLeaderElection,
  type LeaderTerm,
} from '../../../../lib/client/index.ts'
import {
  adminIdentity,
  apiserverUrl,
  userIdentity,
} from '../../../../cluster/library/simulated/components.ts'
import { defined } from '../../../../lib/platform/assert.ts'
import { formatMicroTime, sleep } from '../../../../lib/platform/clock.ts'
import { type HttpClient, NetworkError } from '../../../../lib/platform/network.ts'
import { SimWorld } from '../../../../lib/platform/sim/index.ts'
import type { TraceEvent } from '../../../../lib/trace/events.ts'
import { traceStepsOf } from '../../../../lib/trace/steps.ts'
import { emptyTrace } from '../../../../lib/trace/trace.ts'

t.setTimeout(600_000)

type Call = Parameters<HttpClient['request']>[0]
const mapOf = (name: string) => ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } })

/** c1 leads through a1, and c2 stands by on a2. */
async function setUp(first: Partial<LeaderElectionOptions> = {}, { canFailOver = false } = {}) {
  const world = new SimWorld(1n)
  const servers = new ServerWorld(world)
  const listeners: ((memberId: string) => void)[] = []
  Object.assign(servers.store, { onSilentMember: (listener: () => void) => listeners.push(listener) })
  const reportSilence = () => {
    for (const listener of listeners) listener('m1')
  }
  await servers.start('a1')
  await servers.start('a2')
  const events: TraceEvent[] = []
  world.recorder = { isComplete: false, record: (event) => events.push(JSON.parse(JSON.stringify(event))) }
  const connect = (name: string, server: string, tls = adminIdentity) => {
    const process = world.startProcess({ name, machine: world.machine(name) })
    const inner = process.platform.network.httpClient({ tls, connectTimeoutMs: 1000 })
    const link = { rewrite: (call: Call) => call }
    const http = { ...inner, request: async (call: Call) => await inner.request(link.rewrite(call)) }
    const client = createApiClient(process.platform, {
      servers: (canFailOver ? ['a1', 'a2'] : [server]).map(apiserverUrl),
      localServer: apiserverUrl(server),
      isEager: true,
      http,
      userAgent: name,
    })
    return { process, client, link }
  }
  const candidate = (identity: string, server: string, options: Partial<LeaderElectionOptions> = {}) => {
    const { process, client, link } = connect(identity, server)
    const terms: LeaderTerm[] = []
    const onStartedLeading = (term: LeaderTerm) => {
      terms.push(term)
      term.started()
    }
    const election = runLeaderElection(process.platform, {
      client,
      leaseName: 'test',
      identity,
      onStartedLeading,
      ...options,
    })
    const term = () => defined(terms[0], 'a term')
    return {
      process,
      client,
      link,
      election,
      terms,
      term,
      maps: () => fencedClient(client, () => term().fence).resource(configMaps, 'default'),
    }
  }
  const untilLeads = async ({ election }: ReturnType<typeof candidate>) => {
    const startMs = world.nowMs
    if (!(await world.runUntil(() => election.isLeading(), 60_000))) throw new Error('it never led')
    return world.nowMs - startMs
  }
  const c1 = candidate('c1', 'a1', first)
  await untilLeads(c1)
  const c2 = candidate('c2', 'a2')
  await world.run(500)
  const user = connect('user', 'a2')
  const allLeases = user.client.resource(leases, 'kube-system')
  const record = async () => termRecordOf(await servers.settle(allLeases.get('test')))
  return {
    world,
    servers,
    c1,
    c2,
    user,
    allLeases,
    connect,
    candidate,
    untilLeads,
    record,
    events,
    reportSilence,
  }
}

t.test('an idle leader writes only its renewals, and is replaced at once when it is killed', async (t) => {
  const { world, c1, c2, candidate, untilLeads } = await setUp()
  let writes = 0
  for (const { link } of [c1, c2])
    link.rewrite = (call) => {
      if (call.method !== 'GET') writes += 1
      return call
    }
  await world.run(20_000)
  t.equal(writes, 10)
  world.kill(c1.process)
  t.ok((await untilLeads(c2)) < 300)
  const waitMs = (one: typeof c1) => one.term().exclusiveFromMs - one.process.platform.clock.monotonicMs()
  t.ok(waitMs(c2) > 14_000, 'outside calls wait for the whole Lease')
  world.kill(c2.process)
  const restarted = candidate('c2', 'a2')
  await untilLeads(restarted)
  t.ok(waitMs(restarted) > 14_000, 'also after a restart')
})

t.test('a frozen leader is replaced within 3 s, and none of its writes applies afterwards', async (t) => {
  const { world, servers, c1, c2, untilLeads, events } = await setUp()
  const kept = await servers.settle(c1.maps().create(mapOf('kept')))
  const send = servers.store.txn.bind(servers.store)
  const release = Promise.withResolvers<void>()
  servers.store.txn = async (request) => {
    if (request.compare.some(({ key }) => Buffer.from(key).includes('/late'))) await release.promise
    return await send(request)
  }
  const late = c1.maps().create(mapOf('late'))
  await world.run(50)
  world.pause(c1.process)
  t.ok((await untilLeads(c2)) < 3000)
  release.resolve()
  world.resume(c1.process)
  const writes = {
    'a create that had passed every check': () => late,
    update: () => c1.maps().update({ ...kept, data: { a: 'b' } }),
    patch: () => c1.maps().patch('kept', { data: { a: 'b' } }, { type: 'merge' }),
    delete: () => c1.maps().delete('kept'),
    deletecollection: () => c1.maps().deleteCollection(),
  }
  for (const [name, write] of Object.entries(writes))
    await t.rejects(servers.settle<unknown>(write()), { code: 409, message: /has ended/ }, name)
  t.same((await servers.settle(c2.maps().list())).items, [kept])
  t.match(
    traceStepsOf({ ...emptyTrace, events })
      .map(({ text }) => text)
      .join('\n'),
    /c1 renews .* last time.*c2 suspects c1.*c2 claims.*c2 holds .* term 2.*c1's fenced write is refused/s,
  )
  t.ok(c1.term().signal.aborted)
})

t.test('a frozen leader that had work is replaced within 2 s', async (t) => {
  const { world, servers, c1, c2, untilLeads, record } = await setUp()
  await servers.settle(c1.maps().create(mapOf('first')))
  await world.run(5000)
  t.ok(Number((await record())?.renewsWithinMs) >= 2000, 'an idle leader returns to the usual period')
  await servers.settle(c1.maps().create(mapOf('second')))
  await world.run(50)
  world.pause(c1.process)
  t.ok((await untilLeads(c2)) < 2000)
})

t.test('when a store member falls silent, a frozen leader is replaced within 0.4 s', async (t) => {
  const { world, c1, c2, untilLeads, reportSilence } = await setUp()
  world.pause(c1.process)
  reportSilence()
  t.ok((await untilLeads(c2)) < 400)
})

t.test('a leader that runs keeps its Lease, however often store members fall silent', async (t) => {
  const { world, c1, c2, record, reportSilence } = await setUp()
  for (let round = 0; round < 100; round += 1) {
    reportSilence()
    await world.run(round * 7)
  }
  t.same([c1.terms.length, c2.terms.length], [1, 0])
  t.match(await record(), { isPrompt: true, isAsked: false })
})

t.test('a leader whose last renewal was late is not asked to renew', async (t) => {
  const { world, c1, c2, record, reportSilence } = await setUp()
  world.pause(c1.process)
  await world.run(1800)
  world.resume(c1.process)
  await world.run(2200)
  world.pause(c1.process)
  reportSilence()
  await world.run(1000)
  t.match(await record(), { isPrompt: false, isAsked: false })
  t.equal(c2.terms.length, 0)
})

t.test('a leader that was asked to renew gets more time if the reads of its standby are slow', async (t) => {
  const { world, servers, c1, c2, user, reportSilence } = await setUp()
  const range = servers.store.range.bind(servers.store)
  servers.store.range = (request) => sleep(user.process.platform.clock, 60).then(() => range(request))
  world.pause(c1.process)
  reportSilence()
  await world.run(1000)
  world.resume(c1.process)
  await world.run(5000)
  t.same([c1.terms.length, c2.terms.length], [1, 0])
})

t.test('a leader with an explicit timing is not asked to renew', async (t) => {
  const { world, c1, record, reportSilence } = await setUp({ settings: { leaseDurationMs: 15_000 } })
  world.pause(c1.process)
  reportSilence()
  await world.run(1000)
  t.match(await record(), { isAsked: false })
})

t.test('a leader keeps its Lease when its apiserver falls silent, and later returns there', async (t) => {
  const { world, c1, c2 } = await setUp({}, { canFailOver: true })
  let lastUrl = ''
  c1.link.rewrite = (call) => {
    if (call.method === 'PUT') lastUrl = call.url
    return call
  }
  for (const afterRenewalMs of [100, 1000, 1900]) {
    lastUrl = ''
    t.ok(await world.runUntil(() => lastUrl.includes('//a1'), 20_000))
    await world.run(afterRenewalMs)
    world.network.links.cut('c1', 'a1')
    await world.run(6000)
    t.match(lastUrl, '//a2')
    world.network.links.heal('c1', 'a1')
  }
  t.same([c1.terms.length, c2.terms.length], [1, 0])
})

t.test('a connection that is merely reset, or a slow store, moves no Lease', async (t) => {
  const { world, servers, c1, c2 } = await setUp()
  world.network.resetBetween('c1', 'a1')
  await world.run(5000)
  const gate = Promise.withResolvers<void>()
  const txn = servers.store.txn.bind(servers.store)
  const range = servers.store.range.bind(servers.store)
  servers.store.txn = (request) => gate.promise.then(() => txn(request))
  servers.store.range = (request) => gate.promise.then(() => range(request))
  await world.run(6000)
  gate.resolve()
  await world.run(5000)
  t.same([c1.terms.length, c2.terms.length], [1, 0])
  t.ok(await servers.settle(c1.maps().create(mapOf('after-renewals'))))
})

t.test(
  'on a loaded machine a leader keeps its Lease, and is replaced within 7 s once it is silent',
  async (t) => {
    const { world, c1, c2, untilLeads } = await setUp()
    for (const name of ['a1', 'a2', 'c1', 'c2']) world.machine(name).busyLoops = 12
    for (const { process } of [c1, c2]) process.platform.clock.slowdown = () => 3
    await world.run(300_000)
    t.same([c1.terms.length, c2.terms.length], [1, 0])
    world.pause(c1.process)
    const takeoverMs = await untilLeads(c2)
    t.ok(takeoverMs < 7000, `${takeoverMs} ms`)
  },
)

/** The store serves no write for 25 s, which begins just as the leader's machine has become slow. */
async function stallRenewals({ world, servers, c1 }: Awaited<ReturnType<typeof setUp>>, slowdown: number) {
  const send = servers.store.txn.bind(servers.store)
  const gate = Promise.withResolvers<void>()
  servers.store.txn = (request) => gate.promise.then(() => send(request))
  c1.process.platform.clock.slowdown = () => slowdown
  await world.run(25_000)
  return () => gate.resolve()
}

t.test('a starved leader outlasts its renew deadline, and starts no unfenced work meanwhile', async (t) => {
  const setup = await setUp()
  const { world, c1, c2 } = setup
  world.kill(c2.process)
  const resume = await stallRenewals(setup, 20)
  let hasRun = false
  void c1.term().exclusively(async () => (hasRun = true))
  await world.run(5000)
  t.same([c1.term().signal.aborted, hasRun], [false, false])
  resume()
  await world.run(10_000)
  t.same([c1.terms.length, c1.term().signal.aborted, hasRun], [1, false, true])
})

for (const [what, slowdown, options, work] of [
  ['on a healthy machine', 1, {}, async () => {}],
  ['with timings that the user has chosen', 20, { settings: { retryPeriodMs: 2000 } }, async () => {}],
  ['while unfenced work runs', 20, {}, () => Promise.withResolvers<void>().promise],
] as const)
  t.test(`a term ends at its renew deadline ${what}`, async (t) => {
    const setup = await setUp(options)
    setup.world.kill(setup.c2.process)
    void setup.c1.term().exclusively(work)
    await stallRenewals(setup, slowdown)
    t.ok(setup.c1.term().signal.aborted)
  })

t.test('a standby that has had one long wait for the CPU still takes over within 6 s', async (t) => {
  const { world, c1, c2, untilLeads } = await setUp()
  c2.process.platform.clock.slowdown = () => 20
  world.pause(c1.process)
  t.ok((await untilLeads(c2)) < 6000)
})

t.test('reads that are slow now and then do not keep a standby from taking over', async (t) => {
  const { world, servers, c1, c2, user, untilLeads } = await setUp()
  const range = servers.store.range.bind(servers.store)
  let reads = 0
  servers.store.range = async (request) => {
    reads += 1
    if (reads % 4 === 0) await sleep(user.process.platform.clock, 400)
    return await range(request)
  }
  world.pause(c1.process)
  const takeoverMs = await untilLeads(c2)
  t.ok(takeoverMs < 5000, `${takeoverMs} ms`)
})

t.test('a leader with an explicit timing gets its full duration', async (t) => {
  const { world, c1, c2, untilLeads } = await setUp({ settings: { leaseDurationMs: 15_000 } })
  world.kill(c1.process)
  t.ok((await untilLeads(c2)) > 14_000)
})

t.test('a holder that knows no terms ends the term, and gets its full duration', async (t) => {
  const { world, servers, c1, c2, allLeases, untilLeads } = await setUp()
  const maps = fencedClient(c2.client, () => c1.term().fence).resource(configMaps, 'default')
  world.pause(c1.process)
  // An older release under the same identity, which keeps the annotation.
  const spec = { renewTime: formatMicroTime(c2.process.platform.clock.wallMs()) }
  await servers.settle(allLeases.patch('test', { spec }, { type: 'merge' }))
  const outcomes: string[] = []
  Object.assign(c1.term().fence ?? {}, { settled: (outcome: string) => outcomes.push(outcome) })
  await t.rejects(servers.settle(maps.create(mapOf('late'))), { code: 409 })
  t.same(outcomes, ['refused'])
  t.ok((await untilLeads(c2)) > 14_000)
})

t.test('no holder promises to fence while an apiserver that cannot is running', async (t) => {
  const { world, servers, c1, user, allLeases, record } = await setUp()
  const metadata = { name: 'apiserver-old', labels: { 'apiserver.kubernetes.io/identity': 'kube-apiserver' } }
  const spec = { renewTime: formatMicroTime(user.process.platform.clock.wallMs()) }
  await servers.settle(
    allLeases.create({ apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata, spec }),
  )
  await world.run(15_000)
  t.notOk((await record())?.renewsWithinMs)
  await world.run(33_000)
  t.notOk((await record())?.renewsWithinMs, 'its unfenced writes get time to end')
  await world.run(15_000)
  t.ok((await record())?.renewsWithinMs)
  t.equal(c1.terms.length, 1)
})

t.test(
  'an unannounced apiserver that cannot fence applies nothing until the promise is withdrawn',
  async (t) => {
    const { world, servers, c1, record } = await setUp()
    c1.link.rewrite = (call) => ({ ...call, url: call.url.replace('/fenced/', '/unknown/') })
    await t.rejects(servers.settle(c1.maps().create(mapOf('a'))), { code: 503, message: /cannot fence/ })
    await world.run(100)
    t.notOk((await record())?.renewsWithinMs)
    t.ok(await servers.settle(c1.maps().create(mapOf('a'))))
  },
)

t.test('a leader that renews its Lease but cannot send its writes gives it up', async (t) => {
  const { world, servers, c1, c2 } = await setUp()
  c1.link.rewrite = (call) => {
    if (!call.url.includes('configmaps')) return call
    throw new NetworkError({ code: 'EMFILE', message: 'too many open files', maybeDelivered: false })
  }
  const startMs = world.nowMs
  while (!c2.election.isLeading() && world.nowMs < startMs + 5000)
    await servers.settle(
      c1
        .maps()
        .create(mapOf('a'))
        .catch(() => {}),
    )
  t.ok(c2.election.isLeading())
  t.equal(c1.election.stall(), 'its writes cannot be sent')
})

t.test('a standby whose first request is refused does not stay stalled', async (t) => {
  const { world, candidate } = await setUp()
  const { link, election } = candidate('c3', 'a2')
  let reads = 0
  link.rewrite = (call) => {
    if (call.url.includes('watch=true') || (reads += 1) > 2) return call
    return { ...call, headers: { ...call.headers, 'impersonate-user': 'nobody' } }
  }
  await world.run(10_000)
  t.same([election.holder(), election.stall()], ['c1', undefined])
})

for (const [name, delayMs, isLost] of [
  ['whose response is lost', 0, true],
  ['that follows a read of 12 s', 12_000, false],
] as const)
  t.test(`a candidate does not wait for the Lease that it wrote in a request ${name}`, async (t) => {
    const { world, c1, c2, user, untilLeads, candidate } = await setUp()
    world.kill(c1.process)
    world.kill(c2.process)
    await world.run(1000)
    const leasesOf: ComponentClient['resource'] = (resource, namespace) => {
      const inner = user.client.resource(resource, namespace)
      let reads = 0
      let writes = 0
      return {
        ...inner,
        get: async (...args) => {
          if ((reads += 1) === 1) await sleep(user.process.platform.clock, delayMs)
          return await inner.get(...args)
        },
        update: async (...args) => {
          const stored = await inner.update(...args)
          if ((writes += 1) === 1 && isLost) throw new Error('the response was lost')
          return stored
        },
      }
    }
    const restarted = candidate('c1', 'a1', { client: { ...user.client, resource: leasesOf } })
    t.ok((await untilLeads(restarted)) < delayMs + 500)
  })

t.test('a term grants no permission', async (t) => {
  const { servers, c1, connect } = await setUp()
  const guest = fencedClient(connect('guest', 'a1', userIdentity('guest')).client, () => c1.term().fence)
  await t.rejects(servers.settle(guest.resource(configMaps, 'default').create(mapOf('a'))), { code: 403 })
})

const setting = (path: string, value: string) => ({
  mutations: [
    {
      patchType: 'JSONPatch',
      jsonPatch: { expression: `[JSONPatch{op: "add", path: "${path}", value: ${value}}]` },
    },
  ],
  reinvocationPolicy: 'Never',
})
const requiring = (expression: string) => ({ validations: [{ expression }] })
const leasePolicies = {
  'replaces the annotations': setting('/metadata/annotations', '{"owner": "platform"}'),
  'keeps the old annotations': setting('/metadata/annotations', 'oldObject.metadata.annotations'),
  'sets the time of renewal': setting('/spec/renewTime', '"2026-01-01T00:00:00.000000Z"'),
  'changes the holder': setting('/spec/holderIdentity', '"team-" + object.spec.holderIdentity'),
  'lengthens the duration': setting('/spec/leaseDurationSeconds', '100'),
  'refuses annotations': requiring('!has(object.metadata.annotations)'),
  'refuses changes of annotations': requiring(
    'object.metadata.annotations == oldObject.metadata.annotations',
  ),
}

/** Returns a function that removes the policy's binding. */
async function bindPolicy({ servers }: Awaited<ReturnType<typeof setUp>>, rules: object) {
  const group = 'admissionregistration.k8s.io/v1'
  const isMutating = 'mutations' in rules
  const kind = isMutating ? 'MutatingAdmissionPolicy' : 'ValidatingAdmissionPolicy'
  const path = `/apis/${group}/${kind.toLowerCase().slice(0, -1)}`
  const common = { apiVersion: group, metadata: { name: 'test' } }
  const rule = { apiGroups: ['*'], apiVersions: ['*'], operations: ['UPDATE'], resources: ['leases'] }
  const matchConstraints = { resourceRules: [{ ...rule, resourceNames: ['test'] }] }
  const binding = { policyName: 'test', ...(isMutating ? {} : { validationActions: ['Deny'] }) }
  for (const { status, text } of [
    await servers.call('POST', `${path}ies`, { ...common, kind, spec: { matchConstraints, ...rules } }),
    await servers.call('POST', `${path}ybindings`, { ...common, kind: `${kind}Binding`, spec: binding }),
  ])
    if (status !== 201) throw new Error(text)
  return () => servers.call('DELETE', `${path}ybindings/test`)
}

for (const [name, rules] of Object.entries(leasePolicies))
  t.test(`one leader keeps working under a policy that ${name} of its Lease`, async (t) => {
    const cluster = await setUp()
    const { world, servers, c1, c2, record } = cluster
    const unbind = await bindPolicy(cluster, rules)
    await world.run(60_000)
    t.same([c1.terms.length, c2.terms.length, c1.election.isLeading()], [1, 0, true])
    t.ok(await servers.settle(c1.maps().create(mapOf('under-the-policy'))))
    t.equal(world.logLines.filter((line) => / c1 warn .*admission/.test(line)).length, 1)
    world.kill(c1.process)
    t.ok(await world.runUntil(() => c2.election.isLeading(), 120_000))
    t.ok(await servers.settle(c2.maps().create(mapOf('after-a-failover'))))
    await unbind()
    await world.run(25_000)
    t.ok((await record())?.renewsWithinMs, 'it promises to fence again')
    t.equal(c2.terms.length, 1)
  })

t.test('a slow leader whose Lease is shortened by admission stops before a standby leads', async (t) => {
  const cluster = await setUp({ settings: { takesOverEarly: false } })
  const { world, c1, c2, untilLeads } = cluster
  await bindPolicy(cluster, setting('/spec/leaseDurationSeconds', '15'))
  c1.process.platform.clock.slowdown = () => 30
  await world.run(60_000)
  t.same([c1.terms.length, c2.terms.length], [1, 0])
  world.network.links.cut('c1', 'a1')
  await untilLeads(c2)
  t.notOk(c1.election.isLeading())
})

t.test('a candidate whose terms keep ending waits longer before each new one', async (t) => {
  const { world, servers, c1, c2, allLeases } = await setUp()
  world.kill(c2.process)
  for (const endMs = world.nowMs + 10_000; world.nowMs < endMs; await world.run(50))
    await servers.settle(allLeases.delete('test').catch(() => {}))
  t.ok(c1.terms.length < 12, `${c1.terms.length} terms`)
})
