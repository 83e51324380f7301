import t, { type Test } from 'tap'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { skip } from '../../../lib/platform/testing/skip.ts'
import { caNames } from './certificate-plan.ts'
import { CertificateStore } from './certificate-store.ts'
import { planCluster } from '../../definition/cluster-plan.ts'
import { createClusterPlatform } from '../../host/cluster-platform.ts'

const dayMs = 86_400_000

function setUp(t: Test) {
  const dir = mkdtempSync(`${tmpdir()}/skedia-pki-`)
  t.teardown(() => rmSync(dir, { recursive: true }))
  const store = new CertificateStore(createClusterPlatform('test'), dir)
  const pki = `${dir}/pki`
  const ensure = ({ nodes = 1, days = 0 } = {}) =>
    store.ensure(
      planCluster({
        name: 'skedia',
        id: 'abc123',
        token: 't',
        createdAt: '',
        skediaVersion: '',
        shape: { members: 1, apiservers: 1, nodes, fakeNodes: 0 },
        basePort: 6443,
        runtime: { kind: 'fake' },
        networkIndex: undefined,
      }),
      Date.now() + days * dayMs,
    )
  const verify = (...args: string[]) =>
    spawnSync('openssl', ['verify', '-no_check_time', ...args], { cwd: pki }).status
  return { pki, ensure, verify, read: (name: string) => readFileSync(`${pki}/${name}`, 'utf8') }
}

void t.test('certificates are issued once, and a new node adds only its own', async (t) => {
  const { pki, ensure } = setUp(t)
  await ensure()
  t.same(await ensure({ days: 200 }), [])
  t.same(await ensure({ nodes: 2 }), ['n2', 'n2-server', 'p2'])
  t.equal(statSync(`${pki}/ca.key`).mode & 0o777, 0o600)
})

void t.test('expiring and not-yet-valid certificates are reissued, and CA keys are kept', async (t) => {
  const { ensure, read } = setUp(t)
  const all = await ensure()
  const keys = [read('ca.key'), read('sa.key')]
  t.same(await ensure({ days: 300 }), all.slice(caNames.length))
  t.same(await ensure({ days: -400 }), all)
  t.same([read('ca.key'), read('sa.key')], keys)
})

void t.test('empty, missing, mismatched and foreign certificates are reissued', async (t) => {
  const { pki, ensure, read } = setUp(t)
  await ensure()
  writeFileSync(`${pki}/n1-server.crt`, '')
  rmSync(`${pki}/scheduler.key`)
  writeFileSync(`${pki}/admin.key`, read('front.key'))
  for (const suffix of ['crt', 'key']) writeFileSync(`${pki}/p1.${suffix}`, read(`m1-peer.${suffix}`))
  t.same(await ensure(), ['scheduler', 'admin', 'n1-server', 'p1'])
  t.same(await ensure(), [])
})

void t.test('a damaged CA key is an error, and the CA is not replaced', async (t) => {
  const { pki, ensure, read } = setUp(t)
  await ensure()
  const certificate = read('ca.crt')
  writeFileSync(`${pki}/ca.key`, '')
  await t.rejects(ensure(), { code: 'E_DATA' })
  t.equal(read('ca.crt'), certificate)
})

void t.test('a damaged ServiceAccount key is an error, and following the advice creates one', async (t) => {
  const { pki, ensure, read } = setUp(t)
  await ensure()
  const publicKey = read('sa.pub')
  writeFileSync(`${pki}/sa.key`, 'damaged')
  const { code, fixes } = await ensure().catch((error) => error)
  t.same([code, read('sa.pub'), read('sa.key')], ['E_DATA', publicKey, 'damaged'])
  execFileSync('sh', ['-c', fixes.at(-1).command])
  await ensure()
  t.not(read('sa.pub'), publicKey)
})

void t.test('a key is not replaced because both it and its public half are unreadable', async (t) => {
  for (const names of [
    ['sa.key', 'sa.pub'],
    ['ca.key', 'ca.crt'],
  ]) {
    const { pki, ensure } = setUp(t)
    await ensure()
    for (const name of names) writeFileSync(`${pki}/${name}`, '')
    await t.rejects(ensure(), { code: 'E_DATA' }, names.join())
  }
})

void t.test('a damaged public key is derived from the ServiceAccount key again', async (t) => {
  const { pki, ensure, read } = setUp(t)
  await ensure()
  const publicKey = read('sa.pub')
  writeFileSync(`${pki}/sa.pub`, '')
  await ensure()
  t.equal(read('sa.pub'), publicKey)
})

void t.test(
  'certificates of an older release become strictly valid, and old kubeconfigs still work',
  async (t) => {
    if (!String(spawnSync('openssl', ['version']).stdout).startsWith('OpenSSL 3'))
      return skip(t, 'needs OpenSSL 3')
    const { pki, ensure, verify, read } = setUp(t)
    await ensure()
    // Releases up to 0.2.0 wrote no key identifiers.
    const extensions = 'subjectKeyIdentifier=none\nauthorityKeyIdentifier=none\n'
    for (const name of ['ca', 'admin', 'apiserver']) {
      writeFileSync(`${pki}/extensions`, `${extensions}basicConstraints=critical,CA:${name === 'ca'}\n`)
      const signer = name === 'ca' ? ['-key', 'ca.key'] : ['-CA', 'ca.crt', '-CAkey', 'ca.key']
      const input = execFileSync(
        'openssl',
        ['x509', '-x509toreq', '-in', `${name}.crt`, '-key', `${name}.key`],
        { cwd: pki },
      )
      const args = ['x509', '-req', '-extfile', 'extensions', '-days', '365', ...signer]
      writeFileSync(`${pki}/${name}.crt`, execFileSync('openssl', args, { cwd: pki, input, stdio: 'pipe' }))
    }
    for (const name of ['ca.crt', 'admin.crt']) writeFileSync(`${pki}/old-${name}`, read(name))
    t.not(verify('-x509_strict', '-CAfile', 'ca.crt', 'apiserver.crt'), 0)
    await ensure()
    t.equal(verify('-x509_strict', '-CAfile', 'ca.crt', 'apiserver.crt', 'admin.crt', 'n1-server.crt'), 0)
    t.equal(verify('-CAfile', 'old-ca.crt', 'apiserver.crt'), 0)
    t.equal(verify('-CAfile', 'ca.crt', 'old-admin.crt'), 0)
  },
)
