/**
 * Runs upstream's kube-apiserver on three store members. It needs kubectl, and a kube-apiserver on the PATH
 * or in SKEDIA_KUBE_APISERVER.
 */
import { tmpdir } from 'node:os'
import t from 'tap'
import { sleep } from '../../lib/platform/clock.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { RealStoreCluster } from '../../harness/real/store-cluster.ts'
import { findKubeApiserver, KubeApiserver } from './kube-apiserver.ts'
import { hasKubectl } from './user.ts'
import { skip } from '../../lib/platform/testing/skip.ts'

t.setTimeout(600_000)

const platform = createNodePlatform({ component: 'e2e', logLevel: 'silent' })
const store = new RealStoreCluster({ dir: `${tmpdir()}/skedia-e2e-kube-store`, basePort: 27_900 })
const manyCount = 1_200
const pageSize = 500

interface ObjectList {
  readonly metadata: { readonly resourceVersion: string; readonly continue?: string }
  readonly items: readonly { readonly metadata: { readonly name: string } }[]
}

const crd = {
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: 'boats.e2e.skedia.dev' },
  spec: {
    group: 'e2e.skedia.dev',
    scope: 'Namespaced',
    names: { plural: 'boats', singular: 'boat', kind: 'Boat' },
    versions: [
      {
        name: 'v1',
        served: true,
        storage: true,
        schema: {
          openAPIV3Schema: {
            type: 'object',
            properties: { spec: { type: 'object', properties: { length: { type: 'integer' } } } },
          },
        },
      },
    ],
  },
}

/** Polls until `probe` returns true. Errors are retried, and the last one is reported on timeout. */
async function until(what: string, probe: () => Promise<boolean> | boolean): Promise<void> {
  const { clock } = platform
  const deadlineMs = clock.monotonicMs() + 60_000
  let last: unknown
  const holds = async () => probe()
  const failed = (error: unknown) => {
    last = error
    return false
  }
  while (!(await holds().catch(failed))) {
    if (clock.monotonicMs() > deadlineMs) throw new Error(`${what}: not within a minute`, { cause: last })
    await sleep(clock, 50)
  }
}

async function killLeader(): Promise<number> {
  const leads = await store.metrics('etcd_server_is_leader', 3)
  const leader = leads.indexOf(1)
  await store.stop(leader, 'SIGKILL')
  return leader
}

function tests(kube: KubeApiserver): void {
  const list = async (path: string): Promise<ObjectList> => {
    const { status, body } = await kube.request('GET', path)
    if (status !== 200) throw new Error(`${path}: ${status} ${JSON.stringify(body)}`)
    return body as ObjectList
  }

  void t.test("kube-apiserver's etcd health check passes", async (t) => {
    t.match(await kube.kubectl(['get', '--raw', '/readyz?verbose']), /\[\+\]etcd ok/)
    t.match(await kube.kubectl(['get', '--raw', '/healthz/etcd']), /ok/)
  })

  void t.test('kubectl creates, patches, reads and deletes built-in and custom resources', async (t) => {
    await kube.kubectl(['create', 'namespace', 'harbour'])
    await kube.kubectl(['create', 'deployment', 'web', '--image=web:1', '-n=harbour'])
    await kube.kubectl(['scale', 'deployment/web', '--replicas=3', '-n=harbour'])
    const replicas = ['get', 'deployment/web', '-n=harbour', '-o=jsonpath={.spec.replicas}']
    t.equal(await kube.kubectl(replicas), '3')
    await kube.kubectl(['create', '-f', '-'], JSON.stringify(crd))
    await kube.kubectl(['wait', '--for=condition=Established', 'crd/boats.e2e.skedia.dev'])
    const boat = {
      apiVersion: 'e2e.skedia.dev/v1',
      kind: 'Boat',
      metadata: { name: 'ida' },
      spec: { length: 7 },
    }
    const boats = '/apis/e2e.skedia.dev/v1/namespaces/harbour/boats'
    await until('boats to be served', async () => (await kube.request('POST', boats, boat)).status === 201)
    await kube.kubectl(['patch', 'boat/ida', '-n=harbour', '--type=merge', '-p={"spec":{"length":8}}'])
    t.equal(await kube.kubectl(['get', 'boats', '-n=harbour', '-o=jsonpath={.items[*].spec.length}']), '8')
    await kube.kubectl(['delete', 'boat/ida', 'deployment/web', '-n=harbour'])
    t.equal(await kube.kubectl(['get', 'boats,deployments', '-n=harbour', '-o=name']), '')
  })

  void t.test('a paginated list stays at one revision until that is compacted', async (t) => {
    const path = '/api/v1/namespaces/default/configmaps'
    const names = Array.from({ length: manyCount }, (_, i) => `many-${String(i).padStart(4, '0')}`)
    for (let at = 0; at < manyCount; at += 50) {
      const made = names.slice(at, at + 50).map((name) => kube.request('POST', path, { metadata: { name } }))
      t.ok((await Promise.all(made)).every(({ status }) => status === 201))
    }
    const seen: string[] = []
    const first = await list(`${path}?limit=${pageSize}`)
    await kube.request('DELETE', `${path}/${names.at(-1)}`)
    let page = first
    for (;;) {
      t.equal(page.metadata.resourceVersion, first.metadata.resourceVersion)
      seen.push(...page.items.map(({ metadata }) => metadata.name))
      if (!page.metadata.continue) break
      page = await list(`${path}?limit=${pageSize}&continue=${encodeURIComponent(page.metadata.continue)}`)
    }
    t.same(
      seen.filter((name) => name.startsWith('many-')),
      names,
    )
    const late = `${path}?limit=${pageSize}&continue=${encodeURIComponent(first.metadata.continue ?? '')}`
    await until(
      'the compaction of that revision',
      async () => (await kube.request('GET', late)).status !== 200,
    )
    const { status, body } = await kube.request('GET', late)
    t.match({ status, body }, { status: 410, body: { reason: 'Expired' } })
  })

  void t.test('an event expires with its lease', async (t) => {
    const path = '/api/v1/namespaces/default/events'
    const event = {
      metadata: { name: 'passing' },
      involvedObject: { kind: 'Namespace', name: 'default', namespace: 'default' },
      reason: 'Seen',
    }
    t.equal((await kube.request('POST', path, event)).status, 201)
    t.equal((await kube.request('GET', `${path}/passing`)).status, 200)
    await until(
      'the event to expire',
      async () => (await kube.request('GET', `${path}/passing`)).status === 404,
    )
  })

  void t.test('a watch receives each event once across two leader kills', async (t) => {
    const received: string[] = []
    const args = ['get', 'configmaps', '-n=harbour', '-w', '--output-watch-events', '--no-headers']
    const watching = kube.spawnKubectl(args, (line) => {
      const [, type, name] = /^(\w+) +(ship-\d+)/.exec(line) ?? []
      if (type !== undefined) received.push(`${type} ${name}`)
    })
    t.teardown(() => watching.kill('SIGKILL'))
    const path = '/api/v1/namespaces/harbour/configmaps'
    const expected: string[] = []
    /** A write with an unknown outcome is retried, and AlreadyExists counts as success. */
    const make = async (name: string) => {
      const post = () => kube.request('POST', path, { metadata: { name } })
      await until(`${name} to be written`, async () => [201, 409].includes((await post()).status))
      expected.push(`ADDED ${name}`)
    }
    await make('ship-0')
    await until('the watch', () => received.length === 1)
    for (const round of [1, 2]) {
      const killed = await killLeader()
      for (let i = 0; i < 20; i++) await make(`ship-${round}${i}`)
      store.spawn(killed, { members: [0, 1, 2], state: 'existing' })
      await store.untilListening(killed)
      await until('a leader', async () => (await store.metrics('etcd_server_is_leader', 3)).includes(1))
    }
    await until('the watch to receive the last event', () => received.includes(expected.at(-1) ?? ''))
    t.same(received, expected)
    t.match(await kube.kubectl(['get', '--raw', '/readyz?verbose']), /\[\+\]etcd ok/)
  })
}

const binary = findKubeApiserver()
if (binary === undefined || !hasKubectl()) {
  const missing = binary === undefined ? 'kube-apiserver' : 'kubectl'
  skip(t, `needs ${missing}`)
} else {
  const kube = new KubeApiserver(platform, {
    binary,
    dir: `${tmpdir()}/skedia-e2e-kube`,
    port: 27_910,
    etcdUrls: [0, 1, 2].map((index) => store.clientUrl(index)),
    flags: ['--etcd-compaction-interval=5s', '--event-ttl=5s', '--etcd-count-metric-poll-period=1s'],
  })
  t.teardown(async () => {
    await kube.close()
    await store.close()
  })
  t.before(async () => {
    await store.start(3)
    await kube.start()
  })
  tests(kube)
}
