/**
 * Runs the client and storage conformance suites over gRPC against Skedia's store and etcd, then a whole
 * cluster on etcd.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { storageConformance } from '../../apiserver/storage/storage.conformance.ts'
import { withDeadline } from '../../lib/platform/clock.ts'
import type { TlsIdentity } from '../../lib/platform/network.ts'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { storeClientConformance } from '../../store/client/conformance/store-client.conformance.ts'
import { createEtcdClient } from '../../store/client/index.ts'
import { prefixEnd } from '../../store/client/store-client.ts'
import {
  RealStoreCluster,
  type StoreClusterOptions,
  type TlsFiles,
} from '../../harness/real/store-cluster.ts'
import { hasEtcd } from '../processes/store-tools.ts'
import { E2eCluster } from './cluster.ts'
import { skip } from '../../lib/platform/testing/skip.ts'

t.setTimeout(900_000)

const cluster = new E2eCluster('etcd-engine', 21_700)
const { platform } = cluster
const settleTimeoutMs = 60_000
const members = [0, 1, 2]

async function restart(etcd: RealStoreCluster, member: number): Promise<void> {
  if (etcd.child(member) === undefined) etcd.spawn(member, { members, state: 'new' })
  await etcd.untilListening(member)
}

/** Adds a timeout, so that a hang fails the test that caused it. */
function inTime<T>(promise: Promise<T>): Promise<T> {
  const attempted = 'what the test waits for'
  return withDeadline({ clock: platform.clock, timeoutMs: settleTimeoutMs, attempted }, (signal) =>
    Promise.race([
      promise,
      new Promise<never>((_resolve, reject) => {
        signal.addEventListener('abort', () => reject(signal.reason), { once: true })
      }),
    ]),
  )
}

function connectTo(etcd: RealStoreCluster, tls: TlsIdentity | undefined) {
  return createEtcdClient(platform, { endpoints: members.map((member) => etcd.clientAddress(member)), tls })
}

function conformance(name: string, etcd: RealStoreCluster, tls?: TlsIdentity): void {
  let runs = 0
  const connect = () => connectTo(etcd, tls)
  const create = async () => {
    runs += 1
    const client = connect()
    return {
      client,
      connect,
      clock: platform.clock,
      prefix: `/conformance/${runs}/`,
      settle: inTime,
      members: members.length,
      kill: async (member: number) => {
        await etcd.stop(member, 'SIGKILL')
      },
      restart: (member: number) => restart(etcd, member),
      close: () => client.close(),
    }
  }
  storeClientConformance(name, create)
  storageConformance(name, create)
}

/** `n`, `kube-root-ca.crt`, … in kubectl's order. */
async function configMaps(): Promise<readonly string[]> {
  const { stdout } = await cluster.run('kubectl', ['get', 'configmaps', '-o', 'name'])
  return stdout.split('\n').filter((line) => line.startsWith('configmap/e2e-'))
}

async function aClusterOnIt(etcd: RealStoreCluster, files: TlsFiles, tls: TlsIdentity): Promise<void> {
  await t.test('kubectl keeps working when the etcd leader is killed', async (t) => {
    const tlsFlags = [
      '--etcd-cafile',
      files.ca,
      '--etcd-certfile',
      files.certificate,
      '--etcd-keyfile',
      files.key,
    ]
    // The storage suite has left values that are no Kubernetes objects.
    const client = connectTo(etcd, tls)
    const key = Buffer.from('/registry/')
    await client.txn({
      compare: [],
      success: [{ type: 'delete', key, rangeEnd: prefixEnd(key) }],
      failure: [],
    })
    await client.close()
    const urls = members.map((member) => etcd.clientUrl(member))
    await cluster.create('--etcd-servers', urls.join(','), ...tlsFlags, '--runtime', 'fake')
    const received: string[] = []
    const watching = await cluster.spawn('kubectl', ['get', 'configmaps', '-w', '--output-watch-events'])
    watching.onLine = (line) => {
      const [, type, name] = /^(\w+) +(e2e-\d)/.exec(line) ?? []
      if (type !== undefined) received.push(`${type} ${name}`)
    }
    const kubectl = async (...args: readonly string[]) => {
      const { code, stderr } = await cluster.run('kubectl', args)
      t.equal(code, 0, `kubectl ${args.join(' ')} ${stderr}`)
    }
    await kubectl('create', 'deployment', 'web', '--image=skedia.local/web:1', '--replicas=2')
    await kubectl('rollout', 'status', 'deployment/web', '--timeout=60s')
    await kubectl('create', 'configmap', 'e2e-1')
    const before = await cluster.status()
    t.equal(before.quorum, true)
    const victim = urls.indexOf(`https://${before.leader}`)
    t.ok(victim >= 0, `${before.leader} leads`)
    await etcd.stop(victim, 'SIGKILL')
    await kubectl('create', 'configmap', 'e2e-2')
    await kubectl('create', 'configmap', 'e2e-3')
    await kubectl('delete', 'configmap', 'e2e-1')
    await kubectl('set', 'image', 'deployment/web', 'web=skedia.local/web:2')
    await kubectl('rollout', 'status', 'deployment/web', '--timeout=60s')
    t.same(await configMaps(), ['configmap/e2e-2', 'configmap/e2e-3'])
    const after = await cluster.status()
    t.same([after.quorum, after.toleratesLosing], [true, 0])
    t.not(after.leader, before.leader)
    await restart(etcd, victim)
    const last = 'DELETED e2e-1'
    await cluster.waitFor(`the watch to receive ${last}`, 60_000, () =>
      Promise.resolve(received.includes(last)),
    )
    watching.kill('SIGTERM')
    t.same(
      received,
      ['ADDED e2e-1', 'ADDED e2e-2', 'ADDED e2e-3', 'DELETED e2e-1'],
      'the watch received each event once',
    )
    t.notSame(
      (await cluster.skedia('kill', 'leader')).code,
      0,
      'members of an external etcd cannot be killed',
    )
    await cluster.mustSkedia('kill', 'a1', '--json')
    await cluster.mustSkedia('start', 'a1')
  })
}

/** A CA and one certificate for both servers and clients. */
async function makeTls(dir: string): Promise<{ readonly files: TlsFiles; readonly identity: TlsIdentity }> {
  const ca = await createCa({ commonName: 'e2e etcd ca' })
  const leaf = await issueCertificate(ca, {
    commonName: 'e2e',
    organizations: [],
    dnsNames: ['localhost'],
    ipAddresses: ['127.0.0.1'],
    usages: ['server', 'client'],
    days: 1,
  })
  const files = { ca: `${dir}/ca.crt`, certificate: `${dir}/leaf.crt`, key: `${dir}/leaf.key` }
  mkdirSync(dir, { recursive: true })
  writeFileSync(files.ca, ca.certificate)
  writeFileSync(files.certificate, leaf.certificate)
  writeFileSync(files.key, leaf.privateKey)
  const { certificate, privateKey } = leaf
  return { files, identity: { certificateAuthority: ca.certificate, certificate, privateKey } }
}

const processes: RealStoreCluster[] = []

async function started(options: Omit<StoreClusterOptions, 'dir'>, name: string): Promise<RealStoreCluster> {
  const etcd = new RealStoreCluster({
    ...options,
    flags: ['--heartbeat-interval=50', '--election-timeout=500'],
    dir: `${tmpdir()}/skedia-e2e-${name}`,
  })
  processes.push(etcd)
  await etcd.start(members.length)
  return etcd
}

t.teardown(async () => {
  await cluster.purge()
  await Promise.all(processes.map((each) => each.close()))
})

conformance("the etcd client on Skedia's store", await started({ basePort: 21_840 }, 'store'))
if (!hasEtcd()) {
  skip(t, 'needs etcd (Debian package etcd-server)')
} else {
  const { files, identity } = await makeTls(`${tmpdir()}/skedia-e2e-etcd-pki`)
  const etcd = await started({ program: 'etcd', basePort: 21_850, tls: files }, 'etcd')
  conformance('the etcd client on etcd', etcd, identity)
  await aClusterOnIt(etcd, files, identity)
}
