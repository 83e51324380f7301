/** Tests the Pod Security Standards controls and their enforcement. */
import t from 'tap'
import type { PodSpec } from '../../../lib/api/types.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import { type TestResponse, ServerWorld } from '../../server.fixture.ts'
import { violationsOf, violationText } from './checks.ts'
import { type PodSecurityLevel, podSecurityPolicyOf } from './policy.ts'

const hardened = {
  allowPrivilegeEscalation: false,
  capabilities: { drop: ['ALL'] },
  runAsNonRoot: true,
  seccompProfile: { type: 'RuntimeDefault' },
}

function text(
  level: PodSecurityLevel,
  securityContext: object | undefined,
  spec: object = {},
  annotations = {},
): string {
  const containers = [
    { name: 'c', image: 'x', ...(securityContext === undefined ? {} : { securityContext }) },
  ]
  const pod = { metadata: { annotations }, spec: trusted<PodSpec>({ containers, ...spec }) }
  return violationText(violationsOf(pod, { level, version: 'latest' }, 36))
}

void t.test('each baseline control reports its violation', async (t) => {
  t.equal(text('baseline', undefined), '')
  const cases: readonly (readonly [string, object, object?])[] = [
    ['privileged (container "c" must not set securityContext.privileged=true)', { privileged: true }],
    [
      'non-default capabilities (container "c" must not include "NET_RAW" in securityContext.capabilities.add)',
      { capabilities: { add: ['NET_RAW', 'CHOWN'] } },
    ],
    ['host namespaces (hostNetwork=true, hostPID=true)', {}, { hostPID: true, hostNetwork: true }],
    ['hostPath volumes (volume "v")', {}, { volumes: [{ name: 'v', hostPath: { path: '/' } }] }],
    [
      'seccompProfile (pod must not set securityContext.seccompProfile.type to "Unconfined")',
      {},
      { securityContext: { seccompProfile: { type: 'Unconfined' } } },
    ],
    [
      'procMount (container "c" must not set securityContext.procMount to "Unmasked")',
      { procMount: 'Unmasked' },
    ],
    [
      'seLinuxOptions (container "c" set forbidden securityContext.seLinuxOptions: type "spc_t"; role may not be set)',
      { seLinuxOptions: { type: 'spc_t', role: 'r' } },
    ],
    ['forbidden sysctls (kernel.msgmax)', {}, { securityContext: { sysctls: [{ name: 'kernel.msgmax' }] } }],
    [
      'forbidden AppArmor profile (container "c" must not set AppArmor profile type to "Unconfined")',
      { appArmorProfile: { type: 'Unconfined' } },
    ],
    [
      'hostPort (container "h" uses hostPort 80)',
      {},
      { containers: [{ name: 'h', ports: [{ containerPort: 1, hostPort: 80 }] }] },
    ],
    [
      'hostProcess (pod must not set securityContext.windowsOptions.hostProcess=true)',
      {},
      { securityContext: { windowsOptions: { hostProcess: true } } },
    ],
  ]
  for (const [wanted, context, spec] of cases) t.equal(text('baseline', context, spec), wanted)
})

void t.test('restricted adds controls and reports each violation once', async (t) => {
  t.equal(text('restricted', hardened), '')
  t.equal(
    text('restricted', undefined),
    'allowPrivilegeEscalation != false (container "c" must set securityContext.allowPrivilegeEscalation=false), ' +
      'unrestricted capabilities (container "c" must set securityContext.capabilities.drop=["ALL"]), ' +
      'runAsNonRoot != true (pod or container "c" must set securityContext.runAsNonRoot=true), ' +
      'seccompProfile (pod or container "c" must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")',
  )
  t.equal(
    text('restricted', { ...hardened, runAsUser: 0 }, { volumes: [{ name: 'v', hostPath: { path: '/' } }] }),
    'restricted volume types (volume "v" uses restricted volume type "hostPath"), runAsUser=0 (container "c" must not set runAsUser=0)',
  )
  t.equal(text('privileged', { privileged: true }), '')
})

void t.test('an invalid label is an error and never relaxes enforcement', async (t) => {
  const { policy, problems } = podSecurityPolicyOf({ 'pod-security.kubernetes.io/enforce': 'strict' })
  t.equal(policy.enforce.level, 'restricted')
  t.equal(policy.warn.level, 'privileged')
  t.equal(problems.length, 1)
})

void t.test(
  'rejects pods, warns about workloads, and lists violating pods when a level is raised',
  async (t) => {
    const world = await new ServerWorld(9n).start()
    const namespace = (name: string, labels: object): Promise<TestResponse> =>
      world.call('POST', '/api/v1/namespaces', {
        apiVersion: 'v1',
        kind: 'Namespace',
        metadata: { name, labels },
      })
    const bad = await namespace('odd', { 'pod-security.kubernetes.io/enforce': 'strict' })
    t.equal(bad.status, 422)
    const levels = {
      'pod-security.kubernetes.io/enforce': 'baseline',
      'pod-security.kubernetes.io/warn': 'restricted',
    }
    await namespace('strict', levels)
    await world.world.run(100)
    await world.call('POST', '/api/v1/namespaces/strict/serviceaccounts', {
      apiVersion: 'v1',
      kind: 'ServiceAccount',
      metadata: { name: 'default' },
    })
    const containers = (securityContext: object) => [{ name: 'c', image: 'x', securityContext }]
    const pod = (name: string, securityContext: object) => ({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name },
      spec: { containers: containers(securityContext) },
    })
    const refused = await world.call(
      'POST',
      '/api/v1/namespaces/strict/pods',
      pod('root', { privileged: true }),
    )
    t.equal(
      refused.json['message'],
      'pods "root" is forbidden: violates PodSecurity "baseline:latest": privileged (container "c" must not set securityContext.privileged=true)',
    )
    const warned = await world.call('POST', '/api/v1/namespaces/strict/pods', pod('plain', {}))
    t.equal(warned.status, 201)
    t.match(warned.headers['warning'], /would violate PodSecurity \\"restricted:latest\\"/)
    const deployment = await world.call('POST', '/apis/apps/v1/namespaces/strict/deployments', {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name: 'd' },
      spec: {
        selector: { matchLabels: { a: 'b' } },
        template: {
          metadata: { labels: { a: 'b' } },
          spec: { containers: containers({ privileged: true }) },
        },
      },
    })
    t.equal(deployment.status, 201)
    t.match(deployment.headers['warning'], /privileged/)
    const patch = { metadata: { labels: { 'pod-security.kubernetes.io/enforce': 'restricted' } } }
    const headers = { 'content-type': 'application/merge-patch+json' }
    const stricter = await world.call('PATCH', '/api/v1/namespaces/strict', patch, { headers })
    t.match(
      stricter.headers['warning'],
      /existing pods in namespace \\"strict\\" violate .*plain: allowPrivilegeEscalation/,
    )
    await world.close()
  },
)
