import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { sleep } from '../../lib/platform/clock.ts'
import type { TlsIdentity } from '../../lib/platform/network.ts'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { RealStoreCluster } from '../../harness/real/store-cluster.ts'
import { etcdctl, hasEtcd, skedia } from '../processes/store-tools.ts'
import { skip } from '../../lib/platform/testing/skip.ts'

t.setTimeout(120_000)

const platform = createNodePlatform({ component: 'e2e', logLevel: 'silent' })
const members = [0, 1, 2]
const basePort = 21_610
const clientPort = (index: number) => basePort + 2 * index
/** A put of `a=1`, and a read of `a`. */
const put = new Uint8Array([10, 1, 97, 18, 1, 49])
const range = new Uint8Array([10, 1, 97])

/** Overwrites the files with a new CA and its certificates. */
async function writeCertificates(dir: string): Promise<TlsIdentity> {
  const ca = await createCa({ commonName: 'store' })
  const issue = (commonName: string) =>
    issueCertificate(ca, {
      commonName,
      ipAddresses: ['127.0.0.1'],
      usages: ['server', 'client'],
    })
  const [member, client] = await Promise.all([issue('member'), issue('client')])
  const files = {
    'ca.crt': ca.certificate,
    'member.crt': member.certificate,
    'member.key': member.privateKey,
    'client.crt': client.certificate,
    'client.key': client.privateKey,
  }
  for (const [name, text] of Object.entries(files)) writeFileSync(`${dir}/${name}`, text)
  return { certificateAuthority: ca.certificate, ...client }
}

/** Makes one call on a new connection, with retries. */
async function call(
  port: number,
  tls: Partial<TlsIdentity>,
  path: string,
  message: Uint8Array,
  waitMsMax = 20_000,
) {
  const deadlineMs = platform.clock.monotonicMs() + waitMsMax
  for (;;) {
    const channel = platform.network.grpcChannel({
      address: { host: '127.0.0.1', port },
      tls,
      connectTimeoutMs: 2_000,
      messageBytesMax: 1_000_000,
    })
    try {
      return await channel.unary(path, message, { timeoutMs: 5_000 })
    } catch (error) {
      if (platform.clock.monotonicMs() > deadlineMs) throw error
      await sleep(platform.clock, 100)
    } finally {
      channel.close()
    }
  }
}

void t.test('three members switch to certificates of a new CA without a restart', async (t) => {
  const dir = `${tmpdir()}/skedia-e2e-tls`
  const pki = `${dir}/pki`
  const files = { ca: `${pki}/ca.crt`, certificate: `${pki}/member.crt`, key: `${pki}/member.key` }
  const store = new RealStoreCluster({ dir, basePort, tls: { ...files, isForPeers: true } })
  store.clear()
  t.teardown(() => store.close())
  mkdirSync(pki)
  const first = await writeCertificates(pki)
  await Promise.all(members.map((index) => store.serve(index, { members })))
  await call(clientPort(0), first, '/etcdserverpb.KV/Put', put)
  const anonymous = { certificateAuthority: first.certificateAuthority }
  await t.rejects(call(clientPort(0), anonymous, '/etcdserverpb.KV/Range', range, 0), { code: 14 })

  const second = await writeCertificates(pki)
  await sleep(platform.clock, 1_200) // certificate files are cached for a second
  t.ok((await call(clientPort(1), second, '/etcdserverpb.KV/Range', range)).length > 40)
  await t.rejects(call(clientPort(1), first, '/etcdserverpb.KV/Range', range, 0), { code: 14 })

  await store.stop(0, 'SIGTERM')
  await store.serve(0, { members })
  const response = await call(clientPort(0), second, '/etcdserverpb.KV/Range', range)
  t.ok(response.length > 40, 'its peers trust the new CA without a restart')
  const http = platform.network.httpClient({ tls: second, connectTimeoutMs: 2_000 })
  const health = await http.request({ method: 'GET', url: `https://127.0.0.1:${clientPort(0)}/health` })
  t.equal(health.status, 200)
  health.body.cancel()
  http.close()
  if (!hasEtcd()) return skip(t, 'needs etcdctl')
  const endpoints = members.map((index) => store.clientUrl(index)).join()
  const tls = [`--cacert=${pki}/ca.crt`, `--cert=${pki}/client.crt`, `--key=${pki}/client.key`]
  t.match(await etcdctl(endpoints, ...tls, 'get', 'a'), { code: 0, stdout: 'a\n1\n' })
  t.match(await etcdctl(endpoints, ...tls, 'endpoint', 'health'), { code: 0 })
})

void t.test('a member with --auto-tls generates a certificate and reuses it', async (t) => {
  const store = new RealStoreCluster({ dir: `${tmpdir()}/skedia-e2e-auto-tls`, basePort: basePort })
  store.clear()
  t.teardown(() => store.close())
  const start = () =>
    store.serve(5, {
      flags: [
        '--auto-tls',
        '--peer-auto-tls',
        `--listen-client-urls=https://127.0.0.1:${clientPort(5)}`,
        `--advertise-client-urls=https://127.0.0.1:${clientPort(5)}`,
        `--listen-peer-urls=https://127.0.0.1:${clientPort(5) + 1}`,
        `--initial-advertise-peer-urls=https://127.0.0.1:${clientPort(5) + 1}`,
        `--initial-cluster=s6=https://127.0.0.1:${clientPort(5) + 1}`,
      ],
    })
  await start()
  const tls = { certificateAuthority: readFileSync(`${store.dataDir(5)}/.auto-tls/client.crt`, 'utf8') }
  await call(clientPort(5), tls, '/etcdserverpb.KV/Put', put)
  await store.stop(5, 'SIGTERM')
  await start()
  t.ok((await call(clientPort(5), tls, '/etcdserverpb.KV/Range', range)).length > 40)
})

void t.test('invalid flags are named, with exit code 64', async (t) => {
  const store = new RealStoreCluster({ dir: `${tmpdir()}/skedia-e2e-store-flags`, basePort: basePort })
  store.clear()
  t.teardown(() => store.close())
  const dataDir = `--data-dir=${store.dir}/m1`
  t.match(await skedia('store', dataDir, '--listen-client-urls=https://127.0.0.1:21690'), {
    code: 64,
    stderr:
      /TLS key\/cert \(--cert-file, --key-file\) must be provided for client url https:\/\/127\.0\.0\.1:21690/,
  })
  t.match(await skedia('store', dataDir, '--initial-cluster=m2=http://127.0.0.1:1'), {
    code: 64,
    stderr: /couldn't find local name "default" in the initial cluster configuration/,
  })
})
