import t from 'tap'
import { trusted } from '../../lib/api/meta/json.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { createNodeCrypto } from '../../lib/platform/node/crypto.ts'
import { silentLog } from '../../lib/platform/log.ts'
import { silentMetrics } from '../../lib/platform/metrics.ts'
import { type ByteSource, type HttpHandler, type Network, NetworkError } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { planCluster } from '../definition/cluster-plan.ts'
import { FakeClock, FakeFiles, FakeProcesses } from '../host/testing/fakes.ts'
import { ManagedCluster } from '../operations/managed-cluster.ts'
import { rebuildOperation } from '../operations/rebuild/rebuild.ts'
import { runOperation } from '../operations/runner.ts'
import { newEntry } from '../state/directory/journal.ts'
import { runFaultCommand } from './fault-commands.ts'
import { Supervisor } from './supervisor.ts'
import { listenControl } from '../lifecycle/control-server.ts'
import { connectControl } from './control-client.ts'
import { parseHeartbeat, Watchdog } from './watchdog.ts'
import { writeControlFile } from '../state/directory/control-file.ts'
import { scheduledIn } from '../../lib/faults/active/injector.ts'

const cluster = planCluster({
  name: 'skedia',
  id: 'abc123',
  token: 't',
  createdAt: '',
  skediaVersion: '',
  shape: { members: 3, apiservers: 1, nodes: 0, fakeNodes: 0 },
  basePort: 6443,
  runtime: { kind: 'fake' },
  networkIndex: undefined,
})

function bodyOf(text: string): ByteSource {
  const chunks = [new TextEncoder().encode(text)]
  return { read: () => Promise.resolve(chunks.shift()), cancel: () => {} }
}

/** Health responses by process name. An unlisted process refuses connections. */
type Replies = Record<string, { readonly leader: string; readonly term: number } | 'ready'>

function networkOf(responses: Replies, posts: string[]): Network {
  const refuse = () =>
    Promise.reject(new NetworkError({ code: 'ECONNREFUSED', message: 'refused', maybeDelivered: false }))
  return {
    listenClients: refuse,
    grpcChannel: () => {
      throw new Error('not in this test')
    },
    listenFrames: refuse,
    dialFrames: refuse,
    listenHttp: refuse,
    listenBytes: refuse,
    dialBytes: refuse,
    openDatagrams: refuse,
    httpClient: () => ({
      upgrade: refuse,
      close: () => {},
      request: ({ method, url, headers }) => {
        const port = Number(new URL(url).port)
        const name = cluster.processes.find((spec) => spec.ports['health'] === port)?.name ?? ''
        const response = responses[name]
        if (response === undefined) return refuse()
        if (method === 'POST') posts.push(`${name}${new URL(url).pathname} ${headers?.['authorization']}`)
        const detail =
          response === 'ready'
            ? undefined
            : {
                id: name,
                role: response.leader === name ? 'leader' : 'follower',
                leaderId: response.leader,
                term: response.term,
                commitIndex: 5,
                appliedIndex: 5,
                fsyncP99Ms: 1,
                lastChange: '',
              }
        return Promise.resolve({
          status: 200,
          headers: {},
          body: bodyOf(JSON.stringify({ name, ready: true, detail })),
        })
      },
    }),
  }
}

async function running(responses: Replies) {
  const clock = new FakeClock()
  const processes = new FakeProcesses()
  const posts: string[] = []
  const refused = () => {
    throw new Error('not in this test')
  }
  const platform: Platform = {
    clock,
    processes,
    files: new FakeFiles(),
    random: seededRandom(1n),
    network: networkOf(responses, posts),
    log: silentLog,
    metrics: silentMetrics,
    fatal: refused,
    crypto: createNodeCrypto(),
    disk: {
      open: refused,
      readFile: refused,
      replaceFile: refused,
      list: refused,
      exists: refused,
      makeDirectory: () => {},
      rename: refused,
      remove: refused,
      removeTree: () => {},
      syncDirectory: () => {},
      renameSoon: refused,
      removeSoon: refused,
      lock: () => ({ release: () => {} }),
    },
  }
  const supervisor = new Supervisor({
    platform,
    cluster,
    dir: '/c',
    nodePath: '/node',
    entry: '/skedia.js',
    program: 'skedia',
    faultToken: 'secret',
    env: {},
    onNote: () => {},
  })
  await supervisor.start(() => true)
  return { supervisor, processes, posts, clock, files: platform.files }
}

const healthy: Replies = {
  m1: { leader: 'm2', term: 4 },
  m2: { leader: 'm2', term: 4 },
  m3: { leader: 'm2', term: 4 },
}

void t.test('"leader" resolves to the current leader, and the result has its previous state', async (t) => {
  const { supervisor } = await running(healthy)
  t.match(await runFaultCommand(supervisor, 'kill', 'leader'), {
    name: 'm2',
    kind: 'store',
    role: 'leader',
    term: 4,
  })
  const down = supervisor.views().filter((view) => view.phase === 'down')
  t.same(
    down.map((view) => view.name),
    ['m2'],
  )
  t.match(
    await runFaultCommand(supervisor, 'start', 'leader'),
    { name: 'm2' },
    '"start leader" starts the killed member',
  )
})

void t.test('"kill leader" fails without a leader', async (t) => {
  const { supervisor, processes } = await running({ m1: { leader: 'm2', term: 4 } })
  await t.rejects(runFaultCommand(supervisor, 'kill', 'leader'), { code: 'E_NO_LEADER', exitCode: 69 })
  t.notOk(processes.children.some((child) => child.signals.includes('SIGKILL')))
})

void t.test('links are cut by the member itself, with the token', async (t) => {
  const { supervisor, posts } = await running(healthy)
  await runFaultCommand(supervisor, 'cut', 'm1')
  t.same(posts, ['m1/impair Bearer secret'])
  const status = await supervisor.status()
  t.match(status.members[0], { name: 'm1', cut: true, healthy: false })
  t.equal(status.toleratesLosing, 0)
  t.match(
    await runFaultCommand(supervisor, 'heal', 'leader'),
    { name: 'm1' },
    '"heal leader" heals the partitioned member',
  )
})

void t.test('a process that is cut off is not ready, and unknown targets are refused', async (t) => {
  const { supervisor } = await running({ ...healthy, a1: 'ready' })
  await runFaultCommand(supervisor, 'cut', 'a1')
  t.match(
    (await supervisor.status()).processes.find(({ name }) => name === 'a1'),
    { ready: false, cut: true },
  )
  await t.rejects(runFaultCommand(supervisor, 'power-off', 'a1'), { code: 'E_USAGE' })
  await t.rejects(runFaultCommand(supervisor, 'kill', 'm9'), { code: 'E_NO_PROCESS', found: /m1 m2 m3/ })
})

void t.test('processes stop in reverse dependency order', async (t) => {
  const { supervisor, processes, clock } = await running(healthy)
  const order: string[] = []
  for (const child of processes.children) {
    const push = child.signals.push.bind(child.signals)
    child.signals.push = (...signals) => {
      order.push(child.options.args.find((arg) => !arg.startsWith('-') && !arg.startsWith('/')) ?? '')
      return push(...signals)
    }
  }
  await supervisor.stop()
  await clock.advance(1)
  t.same([...new Set(order)], ['controller-manager', 'scheduler', 'apiserver', 'front', 'store'])
  t.equal(processes.alive.size, 0)
})

void t.test('the end of a fault starts no member while a recovery replaces the store', async (t) => {
  const { supervisor, files } = await running(healthy)
  await runFaultCommand(supervisor, 'kill', 'm3')
  await runFaultCommand(supervisor, 'kill', 's1')
  const entries = [{ intent: { kind: 'rebuild' }, isCommitted: false, completed: [] }]
  files.write(clusterPaths('/c').journal, JSON.stringify({ format: 1, entries }))
  await supervisor.faults.end(() => true)
  t.same(
    supervisor
      .views()
      .filter(({ phase }) => phase === 'down')
      .map(({ name }) => name),
    ['m3'],
  )
})

void t.test('members whose faults end during a recovery start when that recovery is undone', async (t) => {
  const { supervisor } = await running(healthy)
  const { platform } = supervisor
  const managed = new ManagedCluster(trusted({ platform, dir: '/c', onNote: () => {} }), supervisor)
  await runFaultCommand(supervisor, 'kill', 'm2')
  await runFaultCommand(supervisor, 'kill', 'm3')
  const phases = () =>
    supervisor
      .views()
      .filter(({ kind }) => kind === 'store')
      .map(({ phase }) => phase)
  const intent = { kind: 'rebuild', cause: 'recover', aside: '/c/old', running: ['m1', 'a1'] } as const
  const rebuild = rebuildOperation(managed, intent, { managed })
  const perform: typeof rebuild.perform = async (step, timeoutMs) => {
    if (step.kind === 'stop') return rebuild.perform(step, timeoutMs)
    await supervisor.faults.end(() => true)
    t.same(phases(), ['stopped', 'down', 'down'])
    throw new CliError({ code: 'E_OPERATION', message: 'the disk is full' })
  }
  const recovery = managed.exclusively('skedia recover', (signal) =>
    runOperation({ platform, dir: '/c', signal }, newEntry(intent), { ...rebuild, perform }),
  )
  await t.rejects(recovery, { code: 'E_OPERATION', found: /the disk is full; no data has changed, and/ })
  t.same(phases(), ['running', 'running', 'running'])
})

const split = { kind: 'split', target: 'm1', with: [], from: ['m2'] } as const
/** What release 0.8.0 sends for that fault. */
const releasedSplit = {
  kind: 'split',
  groups: [[{ kind: 'process', name: 'm1' }], [{ kind: 'process', name: 'm2' }]],
  isScheduled: true,
  id: 1,
  number: 1,
}

void t.test(
  'the control port spells a partition as 0.8.0 does, and its client translates that',
  async (t) => {
    const { supervisor } = await running(healthy)
    const { platform } = supervisor
    const sent: unknown[] = []
    let handler: HttpHandler
    const network = trusted<Network>({
      listenHttp: async (options: { handler: HttpHandler }) => {
        handler = options.handler
        return { address: { port: 1 } }
      },
      httpClient: () => ({
        request: async ({
          url,
          method,
          headers,
          body,
        }: Record<'url' | 'method' | 'body', string> & { headers: object }) => {
          const { host, pathname } = new URL(url)
          const request = { method, url: pathname, headers: { ...headers, host }, body: bodyOf(body) }
          const response = await handler.request(trusted(request))
          const text = trusted<string>(response.body)
          sent.push(JSON.parse(text)[0].fault)
          return { ...response, body: bodyOf(text) }
        },
      }),
    })
    await listenControl(trusted({ ...platform, network, token: 't', supervisor, managed: { cluster } }))
    const pid = supervisor.views()[0]?.pid ?? 0
    const startTicks = platform.processes.find(pid)?.startTicks ?? 0
    writeControlFile(platform.files, clusterPaths('/c').control, { pid, startTicks, port: 1, token: 't' })
    const control = connectControl({ ...platform, network }, { cluster, dir: '/c' })
    const partition = { ...releasedSplit, kind: 'partition' }
    t.same((await control?.begin([split]))?.[0]?.fault, partition)
    t.same((await control?.end([1]))?.[0]?.fault, partition)
    t.same(sent, [releasedSplit, releasedSplit])
  },
)

void t.test('a heartbeat spells a partition as 0.8.0 does, and a watchdog translates that', async (t) => {
  const { supervisor } = await running(healthy)
  await scheduledIn(supervisor.faults).begin([split])
  const faults = supervisor.faults.list()
  const lines: string[] = []
  const child = { exited: new Promise(() => {}), send: (line: string) => lines.push(line) }
  const platform = { ...supervisor.platform, processes: { spawn: async () => child } }
  const watchdog = new Watchdog(trusted({ platform, shell: { env: {} }, dir: '/c' }), {
    clusterId: 'abc123',
    state: () => ({ faults, views: [], epochMs: 0, kubeletEnv: undefined }),
    onChange: () => {},
  })
  await watchdog.start()
  watchdog.inform()
  const [line = ''] = lines
  t.same(JSON.parse(line).faults, [releasedSplit])
  t.same(parseHeartbeat(line).faults, faults)
  t.same(parseHeartbeat('{"views":[]}').faults, [], 'release 0.7.0 sends no faults')
})
