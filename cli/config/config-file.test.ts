import t from 'tap'
import { decodeTextFile } from '../../lib/platform/encoding/text-encoding.ts'
import { up } from '../commands/up.ts'
import { parseClusterConfig } from './config-file.ts'

const parse = (text: string) => parseClusterConfig(text, up, { directory: '/team', home: '/home/me' })
const argumentsOf = async (text: string) => [...(await parse(text)).options.values()].flat()

t.test('keys become flags, with lists, mappings and paths relative to the file', async (t) => {
  const text = `
    members: 1
    detach: true
    minimal: false
    color: false
    kubernetesVersion: 1.34
    dir: ~/state
    schedulerConfig: ./scheduler.yaml
    dnsUpstream: [192.0.2.1, 192.0.2.2]
    featureGates: {A: true, B: false}
    registryMirror: {docker.io: [https://a.test, https://b.test]}
    hostAlias: []
    tlsSan:`
  t.same((await argumentsOf(text)).sort(), [
    '--detach',
    '--dir=/home/me/state',
    '--dns-upstream=192.0.2.1,192.0.2.2',
    '--feature-gates=A=true,B=false',
    '--host-alias=',
    '--kubernetes-version=1.34',
    '--members=1',
    '--no-color',
    '--registry-mirror=docker.io=https://a.test',
    '--registry-mirror=docker.io=https://b.test',
    '--scheduler-config=/team/scheduler.yaml',
  ])
})

t.test('extra flags and nodes are read', async (t) => {
  const file = await parse(`
    extraArgs:
      apiserver: {audit-policy-file: policy.yaml, --audit-log-path: "-", anonymous-auth: false}
      kubelet: {max-pods: 20}
    nodes:
      - {name: gpu, labels: {tier: }, taints: ["a=b:NoSchedule", {key: c, effect: NoExecute}]}
      -`)
  t.same(file.extraArgs, {
    apiserver: [
      { flag: '--audit-policy-file', file: '/team/policy.yaml' },
      '--audit-log-path=-',
      '--anonymous-auth=false',
    ],
    kubelet: ['--max-pods=20'],
  })
  t.match(file.nodes, [
    { name: 'gpu', labels: { tier: /^$/ }, taints: ['a=b:NoSchedule', 'c:NoExecute'] },
    { name: undefined },
  ])
})

t.test('a file is read as editors save it', async (t) => {
  const text = '# café\nname: dev\nmembers: 1\n'
  const saved = [
    Buffer.from(`\ufeff${text}`),
    Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le'),
    Buffer.from(text.replaceAll('\n', '\r')),
    Buffer.from(text, 'latin1'),
    Buffer.from(`---\n${text}---\n`),
    Buffer.from('{\n\t"name": "dev",\n\t"members": 1\n}'),
  ]
  for (const bytes of saved) t.same(await argumentsOf(decodeTextFile(bytes)), ['--name=dev', '--members=1'])
})

t.test('a mistake is refused, with its key or line', async (t) => {
  const mistakes: readonly (readonly [string, RegExp])[] = [
    [
      'fake-nodes: 1\nmembrs: 1',
      /"fake-nodes" \(did you mean fakeNodes\?\), "membrs" \(did you mean members\?\)/,
    ],
    ['# nothing', /it is empty/],
    ['name:', /name has no value/],
    ['takeOver: true', /unknown key "takeOver"/],
    ['members: 2', /^members: '2' is invalid/],
    ['members: 1\nmembers: 3', /line 2: key "members" already set/],
    ['members: [1]', /members takes a single value/],
    ['detach: "no"', /detach must be true or false/],
    ['name: 007', /name must be a string; put it in quotes/],
    ['name: a\nmembers:\u00a01', /line 2 has a no-break space/],
    ['name: “a”', /line 1 has a typographic/],
    ['dir: caf\ufffd', /not UTF-8/],
    ['- a', /the file must be a mapping/],
    ['name: a\n---\nname: b', /one document/],
    ['apiVersion: kind.x-k8s.io/v1alpha4', /kind or k3d/],
    ['podCidr: 10.96.0.0/16', /overlaps the Service range/],
    ['podCidr: 10.1.0.0/24', /from \/8 to \/16/],
    ['serviceCidr: 10.1.0.5/16', /must start at 10.1.0.0/],
    ['extraArgs: {etcd: {}}', /unknown key "extraArgs.etcd"/],
    ['extraArgs: {apiserver: {audit-log-pth: a}}', /no such flag \(did you mean audit-log-path\?\)/],
    ['extraArgs: {apiserver: {secure-port: 1}}', /sets this flag itself/],
    ['extraArgs: {store: {data-dir: /a}}', /sets this flag itself/],
    ['extraArgs: {kubelet: {max-pods: many}}', /^extraArgs.kubelet.max-pods: 'many' is invalid/],
    ['nodes: [{name: a}, {name: a}]', /two have the name a/],
    ['nodes: [{name: n2}]', /Skedia assigns/],
    ['nodes: [{name: A}]', /nodes\[0\].name/],
    ['nodes: [{address: 192.0.2.1}, {}]', /all have an address/],
    ['nodes: [{labels: {version: 1.10}}]', /put it in quotes/],
    ['nodes: [{labels: {node-role.kubernetes.io/worker: ""}}]', /use kubectl label node/],
    ['nodes: [{taints: [a=b]}]', /KEY=VALUE:EFFECT/],
  ]
  for (const [text, message] of mistakes) await t.rejects(parse(text), { message }, text)
})
