import t from 'tap'
import { trusted } from '../meta/json.ts'
import type { PodSpec } from '../types.ts'
import { podSafetyProblems } from './pod-safety-validation.ts'

const container = (more: object) => ({ containers: [{ name: 'c', image: 'x', ...more }] })
const context = (securityContext: object) => container({ securityContext })
const spread = { topologyKey: 'zone', whenUnsatisfiable: 'ScheduleAnyway', maxSkew: 1 }

/** Invalid specs, each with the field that the error must name. */
const refused: readonly (readonly [field: string, spec: object])[] = [
  [
    'spec.securityContext.seccompProfile.type',
    { securityContext: { seccompProfile: { type: 'Runtimedefault' } } },
  ],
  [
    'spec.containers[0].securityContext.seccompProfile.localhostProfile',
    context({ seccompProfile: { type: 'Localhost' } }),
  ],
  [
    'spec.containers[0].securityContext.seccompProfile.localhostProfile',
    context({ seccompProfile: { type: 'Localhost', localhostProfile: '../x' } }),
  ],
  [
    'spec.containers[0].securityContext.appArmorProfile.localhostProfile',
    context({ appArmorProfile: { type: 'RuntimeDefault', localhostProfile: 'x' } }),
  ],
  ['spec.containers[0].securityContext', context({ allowPrivilegeEscalation: false, privileged: true })],
  [
    'spec.containers[0].securityContext',
    context({ allowPrivilegeEscalation: false, capabilities: { add: ['CAP_SYS_ADMIN'] } }),
  ],
  ['spec.containers[0].securityContext.runAsUser', context({ runAsUser: -1 })],
  ['spec.containers[0].securityContext.procMount', context({ procMount: 'None' })],
  [
    'spec.containers[0].volumeMounts[0].mountPropagation',
    container({ volumeMounts: [{ name: 'v', mountPath: '/v', mountPropagation: 'Bidirectional' }] }),
  ],
  ['spec.securityContext.fsGroupChangePolicy', { securityContext: { fsGroupChangePolicy: 'Never' } }],
  ['spec.hostNetwork', { hostUsers: false, hostNetwork: true }],
  ['spec.os.name', { os: { name: 'plan9' } }],
  ['spec.dnsConfig.nameservers', { dnsPolicy: 'None', dnsConfig: {} }],
  [
    'spec.dnsConfig.nameservers',
    { dnsConfig: { nameservers: ['1.1.1.1', '1.1.1.2', '1.1.1.3', '1.1.1.4'] } },
  ],
  ['spec.dnsConfig.nameservers[0]', { dnsConfig: { nameservers: ['one'] } }],
  ['spec.hostAliases[0].hostnames[0]', { hostAliases: [{ ip: '10.0.0.1', hostnames: ['Not_A_Name'] }] }],
  [
    'spec.topologySpreadConstraints[1].{topologyKey, whenUnsatisfiable}',
    { topologySpreadConstraints: [spread, spread] },
  ],
  [
    'spec.topologySpreadConstraints[0].minDomains',
    { topologySpreadConstraints: [{ ...spread, minDomains: 2 }] },
  ],
]

for (const [field, spec] of refused) {
  void t.test(`refused: ${field} in ${JSON.stringify(spec)}`, async (t) => {
    t.same(
      podSafetyProblems(trusted<PodSpec>(spec), 'spec').map((problem) => problem.field),
      [field],
    )
  })
}

void t.test('specs that Kubernetes accepts are accepted', async (t) => {
  const spec = {
    ...context({
      privileged: true,
      seccompProfile: { type: 'Localhost', localhostProfile: 'profiles/a.json' },
      appArmorProfile: { type: 'Unconfined' },
    }),
    dnsPolicy: 'None',
    dnsConfig: { nameservers: ['10.0.0.1', 'fd00::1'] },
    hostAliases: [{ ip: '127.0.0.1', hostnames: ['foo.local'] }],
    topologySpreadConstraints: [spread, { ...spread, topologyKey: 'host' }],
  }
  t.same(podSafetyProblems(trusted<PodSpec>(spec), 'spec'), [])
})
