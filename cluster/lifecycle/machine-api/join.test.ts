import t from 'tap'
import { defined } from '../../../lib/platform/assert.ts'
import { createSelfSigned } from '../../../lib/platform/node/certificates.ts'
import { CertificateStore } from '../../state/pki/certificate-store.ts'
import { planCluster } from '../../definition/cluster-plan.ts'
import { createClusterPlatform } from '../../host/cluster-platform.ts'
import { systemdUnit } from '../systemd-unit.ts'
import { FakeClock, FakeFiles, fakeShell } from '../../host/testing/fakes.ts'
import { enroll } from './join.ts'
import { grantFor } from './join-grant.ts'
import { createJoinToken, verifyJoinToken } from '../../machines/join-token.ts'
import { machineShape } from '../../machines/machine-options.ts'
import { withMachine } from '../../definition/machine-list.ts'
import { Reports } from '../../machines/reports.ts'
import { jsonResponse } from '../../../lib/platform/connections/http-responses.ts'

const digest = (digit: number) => String(digit).repeat(64)
const first = withMachine(
  { version: 0, lastNumber: 0, machines: [] },
  { role: 'control-plane', address: '192.0.2.1', secretDigest: digest(1) },
)
const joining = { role: 'worker', address: '192.0.2.2', secretDigest: digest(2) } as const
const registry = withMachine(first, joining)
const worker = defined(registry.machines[1], 'the worker')
const cluster = planCluster({
  name: 'skedia',
  id: 'abc123',
  token: 'store-token',
  createdAt: '',
  skediaVersion: '',
  shape: machineShape('control-plane', false),
  basePort: 6443,
  runtime: { kind: 'runc' },
  networkIndex: 0,
  machine: registry.machines[0],
  registry,
})
const found = { cluster, dir: '/c' }
const platform = {
  ...createClusterPlatform('test'),
  files: new FakeFiles(),
  clock: new FakeClock(),
}
await new CertificateStore(platform, found.dir).ensure(cluster, Date.now())

void t.test('a token grants its role until it expires, and cannot be edited', async (t) => {
  const token = createJoinToken(platform, found, 'worker', 60_000)
  t.equal(verifyJoinToken(platform, found, token), 'worker')
  for (const edited of [token.replace('worker', 'control-plane'), token.replace('.1', '.9')])
    t.throws(() => verifyJoinToken(platform, found, edited), { code: 'E_JOIN', found: /did not issue/ })
  t.throws(() => verifyJoinToken(platform, found, token.slice(0, -1)), { code: 'E_JOIN', found: /malformed/ })
  await platform.clock.advance(60_000)
  t.throws(() => verifyJoinToken(platform, found, token), { code: 'E_JOIN', found: /expired/ })
})

void t.test('a server whose CA does not match the pin never receives the token', async (t) => {
  const other = await createSelfSigned({
    commonName: 'other',
    dnsNames: [],
    ipAddresses: ['127.0.0.1'],
    days: 1,
  })
  const requests: string[] = []
  const listener = await platform.network.listenHttp({
    address: { host: '127.0.0.1', port: 0 },
    tls: { ...other, certificateAuthority: other.certificate },
    handler: {
      request: async ({ url, headers }) => {
        requests.push(`${url} ${headers['authorization']}`)
        return jsonResponse(200, { certificate: other.certificate })
      },
    },
  })
  t.teardown(() => listener.close())
  const token = createJoinToken(platform, found, 'worker', 60_000)
  await t.rejects(
    enroll(platform, fakeShell(), {
      dir: '/new',
      name: 'skedia',
      server: listener.address,
      token,
      address: undefined,
      timeoutMs: 60_000,
      signal: new AbortController().signal,
    }),
    { code: 'E_JOIN', found: /does not match the pin/ },
  )
  t.same(requests, ['/discover Bearer none'])
})

void t.test("a worker's grant contains no secret", async (t) => {
  t.notMatch(JSON.stringify(grantFor(platform.files, found, worker)), /PRIVATE KEY|store-token/)
})

void t.test('a join can be repeated, but cannot take over another machine', async (t) => {
  t.equal(withMachine(registry, joining), registry)
  t.throws(() => withMachine(registry, { ...joining, secretDigest: digest(3) }), { code: 'E_JOIN' })
  t.throws(() => withMachine(registry, { role: 'worker', address: '192.0.2.1', secretDigest: digest(1) }), {
    code: 'E_JOIN',
  })
  t.equal(withMachine(first, joining, 1).machines[1]?.number, 2)
})

void t.test('clock skew, version skew and missing heartbeats are problems', async (t) => {
  const reports = new Reports(platform.clock)
  const codes = () => reports.summarize(cluster).problems.map(({ code }) => code)
  reports.receive(worker, {
    version: '0.0.1',
    registryVersion: 2,
    wallMs: 0,
    monotonicMs: 0,
    observations: [],
    problems: [],
    offsetMs: 30_000,
  })
  t.same(codes(), ['clock-skew', 'version-skew'])
  await platform.clock.advance(5_000)
  t.same(codes(), ['machine-unreachable'])
})

void t.test('the systemd unit escapes paths and passes on only the relevant variables', async (t) => {
  const unit = systemdUnit(fakeShell({ env: { SKEDIA_TOKEN: 'secret' } }), { cluster, dir: '/a b/100%/$x' })
  t.match(unit, 'ExecReload=/usr/bin/node /skedia/bin/skedia.js upgrade --dir "/a b/100%%/$$x"\n')
  t.notMatch(unit, 'secret')
})
