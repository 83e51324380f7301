import t from 'tap'
import type { NetworkPolicy, Pod, Unsaved } from '../../lib/api/persisted.ts'
import { persisted } from '../../lib/api/testing/persisted-meta.ts'
import type { NetworkPolicySpec } from '../../lib/api/types.ts'
import { resolvePolicies, type PolicyPod, policyPodOf } from './policies.ts'
import { policyTable } from './policy-nftables.ts'

const podOf = (name: string, address: string, more: Partial<PolicyPod> = {}): PolicyPod => ({
  namespace: 'shop',
  labels: { app: name },
  addresses: [address],
  nodeName: 'n1',
  ports: [],
  ...more,
})

const pods = [
  podOf('web', '10.244.1.1', { ports: [{ name: 'http', protocol: 'TCP', port: 8080 }] }),
  podOf('db', '10.244.1.2', { ports: [{ name: 'sql', protocol: 'TCP', port: 5432 }] }),
  podOf('db', '10.244.2.2', { nodeName: 'n2', ports: [{ name: 'sql', protocol: 'TCP', port: 5433 }] }),
  podOf('web', '10.244.2.9', { namespace: 'other', nodeName: 'n2' }),
]

const policyOf = (name: string, spec: NetworkPolicySpec): NetworkPolicy =>
  persisted<Unsaved<NetworkPolicy>>({
    apiVersion: 'networking.k8s.io/v1',
    kind: 'NetworkPolicy',
    metadata: { name, namespace: 'shop' },
    spec,
  })

const facts = {
  pods,
  namespaces: new Map([
    ['shop', { team: 'a' }],
    ['other', { team: 'b' }],
  ]),
  nodeName: 'n1',
  apiservers: [
    { published: { host: '10.0.0.1', port: 6444 }, target: { host: '10.0.0.1', port: 6444 } },
    { published: { host: '10.0.0.2', port: 6444 }, target: { host: '10.0.0.1', port: 6445 } },
  ],
  apiBalancerPort: 7000,
}

/** The resulting chains and sets, one per line. */
function rulesOf(...policies: readonly NetworkPolicy[]): readonly string[] {
  const resolvedPolicies = resolvePolicies({ ...facts, policies })
  const network = {
    family: 'IPv4',
    localPods: ['10.244.1.1', '10.244.1.2'],
    podCidr: '10.244.1.0/24',
  } as const
  const table = policyTable(resolvedPolicies, network, () => 'x')
  return [
    ...[...table.maps].flatMap(([name, { verdicts }]) =>
      [...verdicts].map(([key, verdict]) => `${name}: ${key} ${verdict}`),
    ),
    ...[...table.sets]
      .filter(([name]) => name.includes('/'))
      .map(([name, { elements = [] }]) => `${name}: ${elements.join(', ')}`),
    ...[...table.chains]
      .filter(([, { hook }]) => !hook)
      .flatMap(([name, { rules }]) => rules.map((rule) => `${name}: ${rule}`)),
  ]
}

void t.test('egress to port 6443 reaches the apiservers on their own ports', async (t) => {
  const rulesFor = (port: number) =>
    rulesOf(
      policyOf('api', { podSelector: {}, policyTypes: ['Egress'], egress: [{ ports: [{ port }] }] }),
    ).join()
  t.match(rulesFor(6443), '10.0.0.1 . tcp . 6444')
  for (const port of [6443, 6444]) t.match(rulesFor(port), '10.0.0.1 . tcp . 7000', 'and their load balancer')
  t.notMatch(rulesFor(443), /6444|7000/)
})

void t.test('a policy can name an apiserver by its alias or by its own address', async (t) => {
  const opened = (cidr: string, port: number, except: string[] = []) => {
    const egress = [{ to: [{ ipBlock: { cidr, except } }], ports: [{ port }] }]
    const rules = rulesOf(policyOf('api', { podSelector: {}, policyTypes: ['Egress'], egress }))
    return rules.join().match(/(?<=10\.0\.0\.1 \. tcp \. )\d+/g) ?? []
  }
  t.same(opened('10.0.0.2/32', 6444), ['6445', '7000'])
  t.same(opened('10.0.0.1/32', 6445), ['6445', '7000'])
  t.same(opened('10.0.0.3/32', 6444), [])
  t.same(opened('0.0.0.0/0', 6444, ['10.0.0.1/32']), [], 'an exception for the host also covers its aliases')
})

void t.test('a policy without rules isolates the local pods that it selects', async (t) => {
  t.same(rulesOf(policyOf('deny', { podSelector: {}, policyTypes: ['Ingress'] })), [
    'ingress-pods: 10.244.1.1 goto pods-ingress-x',
    'ingress-pods: 10.244.1.2 goto pods-ingress-x',
    'pods-ingress-x: jump ingress-x-shop/deny',
    'pods-ingress-x: drop',
  ])
  t.same(rulesOf(policyOf('far', { podSelector: { matchLabels: { app: 'nobody' } } })), [])
})

void t.test(
  'peers are selected in the same namespace, by namespace labels, and by IP blocks with exceptions',
  async (t) => {
    const db = { matchLabels: { app: 'db' } }
    const from = (...peers: NonNullable<NonNullable<NetworkPolicySpec['ingress']>[number]['from']>) =>
      rulesOf(
        policyOf('p', { podSelector: db, policyTypes: ['Ingress'], ingress: [{ from: peers }] }),
      ).filter((rule) => rule.startsWith('ingress-x'))
    const web = { matchLabels: { app: 'web' } }
    t.same(from({ podSelector: web }), [
      'ingress-x-shop/p/0/peers: 10.244.1.1',
      'ingress-x-shop/p: ip saddr @ingress-x-shop/p/0/peers accept',
    ])
    t.same(
      from({ namespaceSelector: { matchLabels: { team: 'b' } } })[0],
      'ingress-x-shop/p/0/peers: 10.244.2.9',
    )
    t.same(
      from({ namespaceSelector: {}, podSelector: web })[0],
      'ingress-x-shop/p/0/peers: 10.244.1.1, 10.244.2.9',
    )
    t.same(from({ ipBlock: { cidr: '10.0.0.0/8', except: ['10.1.0.0/16', '10.2.0.0/16'] } }), [
      'ingress-x-shop/p: ip saddr 10.0.0.0/8 ip saddr != 10.1.0.0/16 ip saddr != 10.2.0.0/16 accept',
    ])
    t.same(
      from({ podSelector: { matchLabels: { app: 'nobody' } } }),
      [],
      'peers that match no pod allow no traffic',
    )
  },
)

void t.test('ports are numbers, ranges, or names that are resolved at the destination', async (t) => {
  const ingress = policyOf('in', {
    podSelector: {},
    policyTypes: ['Ingress'],
    ingress: [
      {
        ports: [
          { protocol: 'TCP', port: 80 },
          { protocol: 'TCP', port: 8000, endPort: 8100 },
          { protocol: 'TCP', port: 8080 },
          { protocol: 'UDP' },
          { protocol: 'TCP', port: 'http' },
        ],
      },
    ],
  })
  t.same(
    rulesOf(ingress).filter((rule) => rule.startsWith('ingress-x')),
    [
      'ingress-x-shop/in/0/ports: 10.244.1.1 . tcp . 8080',
      'ingress-x-shop/in: tcp dport { 80, 8000-8100 } accept',
      'ingress-x-shop/in: meta l4proto udp accept',
      'ingress-x-shop/in: ip daddr . meta l4proto . th dport @ingress-x-shop/in/0/ports accept',
    ],
  )
  const egress = policyOf('out', {
    podSelector: { matchLabels: { app: 'web' } },
    policyTypes: ['Egress'],
    egress: [
      { to: [{ podSelector: { matchLabels: { app: 'db' } } }], ports: [{ protocol: 'TCP', port: 'sql' }] },
    ],
  })
  t.ok(
    rulesOf(egress).includes('egress-x-shop/out/0/ports: 10.244.1.2 . tcp . 5432, 10.244.2.2 . tcp . 5433'),
    'each destination has its own port number',
  )
})

void t.test('the policies that select a pod are additive', async (t) => {
  const selector = { podSelector: { matchLabels: { app: 'web' } }, policyTypes: ['Ingress'] }
  const rules = rulesOf(
    policyOf('a', selector),
    policyOf('b', { ...selector, ingress: [{ ports: [{ protocol: 'TCP', port: 80 }] }] }),
  )
  t.same(
    rules.filter((rule) => rule.startsWith('pods-ingress')),
    [
      'pods-ingress-x: jump ingress-x-shop/a',
      'pods-ingress-x: jump ingress-x-shop/b',
      'pods-ingress-x: drop',
    ],
  )
})

void t.test('terminated pods, pods without an address and hostNetwork pods are ignored', async (t) => {
  const pod = (spec: object, status: object) =>
    policyPodOf(
      persisted<Unsaved<Pod>>({
        apiVersion: 'v1',
        kind: 'Pod',
        metadata: { name: 'a' },
        spec: { containers: [], ...spec },
        status,
      }),
    )
  t.equal(pod({}, { phase: 'Pending' }), undefined)
  t.equal(pod({}, { phase: 'Succeeded', podIP: '10.244.1.1' }), undefined)
  t.equal(pod({ hostNetwork: true }, { phase: 'Running', podIP: '10.64.0.11' }), undefined)
  t.same(pod({}, { phase: 'Running', podIP: '10.244.1.1' })?.addresses, ['10.244.1.1'])
})
