/** Generates pods and images with the untidy inputs that real charts and images have. */
import * as fc from 'fast-check'
import type { UpstreamScenario } from '../cluster/scenario.ts'
import { draw } from '../../../lib/faults/run-arbitrary.ts'

export function generateNodeScenarios(seed: number, count: number): readonly UpstreamScenario[] {
  return draw(fc.tuple(image, pod, volume, volume, container), seed, count).map(
    ([image, pod, a, b, container], index) => ({
      title: `seed ${seed}, scenario ${index}`,
      steps: [
        String.raw`create configmaps/settings data: {A: "1\r\n", app.conf: "\uFEFFx", .hidden: "", 9-b: $(A)}`,
        String.raw`create secrets/login stringData: {A: "\uFEFFsecret\n", app.conf: "é"}`,
        `image c ${fieldsText(image)}`,
        `pod ${fieldsText({
          ...pod,
          volumes: [
            { name: 'a', ...a },
            { name: 'b', ...b },
          ],
        })}`,
        `container c ${fieldsText(container)} $ see env command user capabilities mounts names /data /opt`,
        'until ended',
      ],
    }),
  )
}

function fieldsText(fields: object): string {
  return JSON.stringify(fields).slice(1, -1)
}

const oneOf = (...values: readonly unknown[]) => fc.constantFrom(...values)
const someOf = (...values: readonly unknown[]) =>
  fc.shuffledSubarray([...values], { maxLength: Math.min(3, values.length) })

/** Each optional field is present half of the time. */
function fields(
  optional: Readonly<Record<string, fc.Arbitrary<unknown>>>,
  fixed: object = {},
): fc.Arbitrary<object> {
  const entries = Object.entries(optional).map(([name, value]) => [
    name,
    fc.option(value, { freq: 2, nil: undefined }),
  ])
  return fc.record(Object.fromEntries(entries)).map((chosen) => ({ ...fixed, ...chosen }))
}

const image = fields({
  User: oneOf('', 'root', '0', '0:0', 'app', '1000', 'app:staff', '1000:50', '65532:65532', '1001', 'app:0'),
  Env: someOf(
    'PATH=/opt/bin:/bin',
    'A=image',
    'A=again',
    'B=',
    'C=x=y',
    'HOME=/opt',
    'HOME=',
    'HOSTNAME=built',
    'D=$(A)',
  ),
  WorkingDir: oneOf('', '/', '/opt/app', '/opt/app/', '/opt//new/../work', '/var/run', '/tmp'),
  Volumes: oneOf(
    null,
    {},
    { '/data': {} },
    { '/data/': {} },
    { '/opt/app': {} },
    { '/opt/cache': {}, '/tmp': {} },
  ),
  Cmd: oneOf(null, [], ['unused']),
  platforms: oneOf(['linux/native'], ['unknown/unknown', 'windows/native', 'linux/native']),
  layers: someOf(
    [],
    ['./', './opt/', './opt/app/ 775 1000:0', './opt/app/run 4755 0:50 x'],
    ['opt/app/lib/x 644 1000:1000 x'],
    ['/opt/ 755 5:5', '/opt/one 755 0:0 x', '/opt/two => /opt/one'],
    ['opt/', 'opt/.wh.app'],
    ['opt/', 'opt/.wh..wh..opq', 'opt/fresh'],
    ['opt/', 'opt/current -> app', 'opt/dangling -> /nowhere'],
    ['data/ 2775 1000:50', 'data/seed 640 1000:50 x'],
    ['etc/', 'etc/hosts 600 0:0 built', 'etc/resolv.conf 644 0:0 built'],
    ['etc/', 'etc/group 644 0:0 # groups\n\nroot:x:0:root\nstaff:x:50:app\r\nvideo:x:44:root,app'],
  ),
})

const ids = { runAsUser: oneOf(0, 1000, 1001, 1000680000), runAsGroup: oneOf(0, 50, 3000) }

const pod = fields({
  securityContext: fields({
    ...ids,
    fsGroup: oneOf(0, 50, 2000),
    fsGroupChangePolicy: oneOf('OnRootMismatch'),
    supplementalGroups: someOf(0, 50, 4000),
    seccompProfile: oneOf({ type: 'RuntimeDefault' }),
  }),
  hostname: oneOf('', 'db-0'),
  subdomain: oneOf('', 'db'),
  setHostnameAsFQDN: fc.boolean(),
  hostNetwork: oneOf(false, false, true),
  hostAliases: someOf({ ip: '198.18.0.7', hostnames: ['a.test', 'b'] }, { ip: '::1', hostnames: [] }),
  dnsPolicy: oneOf('Default', 'ClusterFirstWithHostNet'),
  dnsConfig: fields({
    nameservers: someOf('10.96.0.10', '198.18.0.3', '198.18.0.4'),
    searches: someOf('corp.test', 'own.test.', 'cluster.local'),
    options: someOf({ name: 'ndots', value: '2' }, { name: 'rotate' }, { name: 'edns0', value: '' }),
  }),
})

const defaultMode = oneOf(0, 0o400, 0o440, 0o755, 400, 0o777)
const items = someOf(
  { key: 'A', path: 'deep/er/a' },
  { key: 'app.conf', path: './b', mode: 0o600 },
  { key: 'A', path: 'c//d' },
)
const downwardAPI = { items: [{ path: 'pod/name', fieldRef: { fieldPath: 'metadata.name' } }] }

const volume = fc.oneof(
  fc.record({ emptyDir: fields({ medium: oneOf('', 'Memory'), sizeLimit: oneOf('0', '10M') }) }),
  fc.record({ configMap: fields({ defaultMode, items }, { name: 'settings' }) }),
  fc.record({ secret: fields({ defaultMode, items }, { secretName: 'login' }) }),
  fc.record({ secret: fields({ items }, { secretName: 'absent', optional: true }) }),
  fc.record({ downwardAPI: fields({ defaultMode }, downwardAPI) }),
  fc.record({
    projected: fields({
      defaultMode,
      sources: someOf({ configMap: { name: 'settings' } }, { secret: { name: 'login' } }, { downwardAPI }),
    }),
  }),
)

function mountOf(name: string, ...paths: readonly string[]): fc.Arbitrary<object> {
  return oneOf(...paths).chain((mountPath) =>
    fields({ readOnly: fc.boolean(), subPath: oneOf('', '', '.', 'x/y/') }, { name, mountPath }),
  )
}

const container = fields({
  env: someOf(
    { name: 'A', value: 'own' },
    { name: 'A' },
    { name: 'B', value: '$(A)-$$(A)-$(C)-$($(A))-$(' },
    { name: 'PATH', value: '$(PATH):/bin' },
    { name: 'discovery.type', value: ' two\nlines ' },
    { name: 'A', valueFrom: { secretKeyRef: { name: 'login', key: 'absent', optional: true } } },
    { name: 'C', valueFrom: { fieldRef: { fieldPath: 'status.podIP' } } },
    { name: 'D', valueFrom: { resourceFieldRef: { resource: 'requests.memory', divisor: '1Mi' } } },
  ),
  envFrom: someOf(
    { configMapRef: { name: 'settings' } },
    { secretRef: { name: 'login' } },
    { prefix: 'x.', secretRef: { name: 'login' } },
  ),
  args: someOf('', '$(A)', '$$', '$(B', 'a b'),
  workingDir: oneOf('', '/opt/made/here', '/tmp/'),
  resources: oneOf(
    {},
    { requests: { cpu: '0', memory: '0.01Gi' } },
    { requests: { cpu: 0.01 }, limits: { cpu: 1, memory: '100M' } },
  ),
  volumeMounts: fc.tuple(
    mountOf('a', '/data', '/data/', 'data', '//data/./a'),
    mountOf('b', '/opt/app', '/opt/b/', '/var/run/b', '/dev/shm'),
  ),
  securityContext: fields({
    ...ids,
    runAsNonRoot: oneOf(false, false, true),
    readOnlyRootFilesystem: fc.boolean(),
    allowPrivilegeEscalation: fc.boolean(),
    capabilities: fields({
      add: someOf('NET_BIND_SERVICE', 'net_admin', 'CAP_SYS_PTRACE', 'CHOWN'),
      drop: someOf('ALL', 'all', 'CHOWN', 'CAP_NET_RAW', 'mknod'),
    }),
  }),
})
