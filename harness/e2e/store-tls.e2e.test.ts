import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { sleep } from '../../platform/clock.ts'
import type { TlsIdentity } from '../../platform/network.ts'
import { createCa, issueCertificate } from '../../platform/node/certificates.ts'
import { createNodePlatform } from '../../platform/node/platform.ts'
import { hasEtcd } from '../processes/store-member.ts'
import { StoreProcesses } from '../processes/store-processes.ts'
import { skip } from '../../platform/testing/skip.ts'

t.setTimeout(120_000)

const platform = createNodePlatform({ component: 'e2e', logLevel: 'silent' })
const names = ['m1', 'm2', 'm3']
const clientPort = (index: number) => 21_610 + index
const peerPort = (index: number) => 21_620 + index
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

function flags(dir: string, index: number): readonly string[] {
  const cluster = names.map((name, each) => `${name}=https://127.0.0.1:${peerPort(each)}`)
  return [
    `--listen-client-urls=https://127.0.0.1:${clientPort(index)}`,
    `--advertise-client-urls=https://127.0.0.1:${clientPort(index)}`,
    `--listen-peer-urls=https://127.0.0.1:${peerPort(index)}`,
    `--initial-advertise-peer-urls=https://127.0.0.1:${peerPort(index)}`,
    `--initial-cluster=${cluster.join()}`,
    `--cert-file=${dir}/member.crt`,
    `--key-file=${dir}/member.key`,
    `--trusted-ca-file=${dir}/ca.crt`,
    '--client-cert-auth',
    `--peer-cert-file=${dir}/member.crt`,
    `--peer-key-file=${dir}/member.key`,
    `--peer-trusted-ca-file=${dir}/ca.crt`,
  ]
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
  const store = new StoreProcesses(platform, `${tmpdir()}/skedia-e2e-tls`)
  t.teardown(() => store.close())
  const pki = `${store.dir}/pki`
  mkdirSync(pki)
  const first = await writeCertificates(pki)
  const start = (index: number) =>
    store.start({
      program: 'skedia',
      name: names[index] ?? '',
      dataDir: `${store.dir}/${names[index]}`,
      clientPort: clientPort(index),
      peerPort: peerPort(index),
      flags: flags(pki, index),
    })
  const [m1] = await Promise.all([start(0), start(1), start(2)])
  await call(clientPort(0), first, '/etcdserverpb.KV/Put', put)
  const anonymous = { certificateAuthority: first.certificateAuthority }
  await t.rejects(call(clientPort(0), anonymous, '/etcdserverpb.KV/Range', range, 0), { code: 14 })

  const second = await writeCertificates(pki)
  await sleep(platform.clock, 1_200) // certificate files are cached for a second
  t.ok((await call(clientPort(1), second, '/etcdserverpb.KV/Range', range)).length > 40)
  await t.rejects(call(clientPort(1), first, '/etcdserverpb.KV/Range', range, 0), { code: 14 })

  await m1.stop()
  await start(0)
  const response = await call(clientPort(0), second, '/etcdserverpb.KV/Range', range)
  t.ok(response.length > 40, 'its peers trust the new CA without a restart')
  const http = platform.network.httpClient({ tls: second, connectTimeoutMs: 2_000 })
  const health = await http.request({ method: 'GET', url: `https://127.0.0.1:${clientPort(0)}/health` })
  t.equal(health.status, 200)
  health.body.cancel()
  http.close()
  if (!hasEtcd()) return skip(t, 'needs etcdctl')
  const endpoints = names.map((_, index) => `https://127.0.0.1:${clientPort(index)}`).join()
  const tls = [`--cacert=${pki}/ca.crt`, `--cert=${pki}/client.crt`, `--key=${pki}/client.key`]
  t.match(await store.etcdctl(endpoints, ...tls, 'get', 'a'), { code: 0, stdout: 'a\n1\n' })
  t.match(await store.etcdctl(endpoints, ...tls, 'endpoint', 'health'), { code: 0 })
})

void t.test('a member with --auto-tls generates a certificate and reuses it', async (t) => {
  const store = new StoreProcesses(platform, `${tmpdir()}/skedia-e2e-auto-tls`)
  t.teardown(() => store.close())
  const start = () =>
    store.start({
      program: 'skedia',
      name: 'm1',
      dataDir: `${store.dir}/m1`,
      clientPort: clientPort(5),
      peerPort: peerPort(5),
      flags: [
        '--auto-tls',
        '--peer-auto-tls',
        `--listen-client-urls=https://127.0.0.1:${clientPort(5)}`,
        `--advertise-client-urls=https://127.0.0.1:${clientPort(5)}`,
        `--listen-peer-urls=https://127.0.0.1:${peerPort(5)}`,
        `--initial-advertise-peer-urls=https://127.0.0.1:${peerPort(5)}`,
        `--initial-cluster=m1=https://127.0.0.1:${peerPort(5)}`,
      ],
    })
  const member = await start()
  const tls = { certificateAuthority: readFileSync(`${store.dir}/m1/.auto-tls/client.crt`, 'utf8') }
  await call(clientPort(5), tls, '/etcdserverpb.KV/Put', put)
  await member.stop()
  await start()
  t.ok((await call(clientPort(5), tls, '/etcdserverpb.KV/Range', range)).length > 40)
})

void t.test('invalid flags are named, with exit code 64', async (t) => {
  const store = new StoreProcesses(platform, `${tmpdir()}/skedia-e2e-store-flags`)
  t.teardown(() => store.close())
  const dataDir = `--data-dir=${store.dir}/m1`
  t.match(await store.skedia('store', dataDir, '--listen-client-urls=https://127.0.0.1:21690'), {
    code: 64,
    stderr:
      /TLS key\/cert \(--cert-file, --key-file\) must be provided for client url https:\/\/127\.0\.0\.1:21690/,
  })
  t.match(await store.skedia('store', dataDir, '--initial-cluster=m2=http://127.0.0.1:1'), {
    code: 64,
    stderr: /couldn't find local name "default" in the initial cluster configuration/,
  })
})
