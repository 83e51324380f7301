import t from 'tap'
import type { Node, PodSpec } from '../../lib/api/types.ts'
import { type AdmissionInput, admitPod } from './admission.ts'
import { testContainer, podWithSpec } from '../testing/pod-fixtures.ts'

const requesting = (cpu: string, name = 'web') =>
  podWithSpec({ containers: [testContainer('c', { resources: { requests: { cpu, memory: '1Mi' } } })] }, name)

function admit(spec: Partial<PodSpec>, more: Partial<AdmissionInput> = {}) {
  return admitPod({
    pod: podWithSpec(spec),
    nodeName: 'n1',
    node: undefined,
    allocatable: { cpu: '2', memory: '1Gi', pods: '3' },
    others: [],
    hasAppArmor: false,
    pressures: new Set(),
    ...more,
  })
}

t.test('a pod that fits is admitted', async (t) => {
  t.equal(admit({}, { pod: requesting('2') }), undefined)
})

t.test('requests of the other pods count', async (t) => {
  const rejection = admit(
    {},
    { pod: requesting('500m'), others: [requesting('1', 'a'), requesting('600m', 'b')] },
  )
  t.same(rejection, {
    reason: 'OutOfcpu',
    message: "Node didn't have enough resource: cpu, requested: 500, used: 1600, capacity: 2000",
  })
})

t.test('an extended resource is checked only if the node advertises it', async (t) => {
  const limits = { 'example.com/gpu': '2' }
  const containers = [testContainer('c', { resources: { requests: limits, limits } })]
  const node: Node = {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name: 'n1' },
    status: { allocatable: { 'example.com/gpu': '3' } },
  }
  t.equal(admit({ containers }), undefined)
  t.equal(admit({ containers }, { node }), undefined)
  const others = [podWithSpec({ containers }, 'other')]
  t.equal(admit({ containers }, { node, others })?.reason, 'OutOfexample.com/gpu')
})

t.test('a pod with an AppArmor profile is rejected on a node without AppArmor', async (t) => {
  const securityContext = { appArmorProfile: { type: 'Localhost', localhostProfile: 'tight' } }
  const containers = [testContainer('c', { securityContext })]
  t.match(admit({ containers }), { reason: 'AppArmor', message: /Cannot enforce AppArmor/ })
  t.equal(admit({ containers }, { hasAppArmor: true }), undefined)
  t.equal(admit({ securityContext: { appArmorProfile: { type: 'Unconfined' } } }), undefined)
})

t.test('the pod limit is enforced', async (t) => {
  const others = ['a', 'b', 'c'].map((name) => podWithSpec({}, name))
  t.equal(admit({}, { others })?.reason, 'OutOfpods')
})

t.test('a pod bound to another node is rejected', async (t) => {
  t.equal(admit({ nodeName: 'n2' })?.reason, 'NodeName')
})

t.test('node affinity is checked again at admission', async (t) => {
  const node: Node = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1', labels: { disk: 'hdd' } } }
  t.equal(admit({ nodeSelector: { disk: 'ssd' } }, { node })?.reason, 'NodeAffinity')
  t.equal(admit({ nodeSelector: { disk: 'hdd' } }, { node }), undefined)
})

t.test('a conflicting host port is rejected', async (t) => {
  const containers = [testContainer('c', { ports: [{ containerPort: 80, hostPort: 8080 }] })]
  t.equal(admit({ containers }, { others: [podWithSpec({ containers }, 'other')] })?.reason, 'NodePorts')
  t.equal(admit({ containers }), undefined)
  const initContainers = containers.map((one) => ({ ...one, name: 's', restartPolicy: 'Always' as const }))
  t.equal(admit({ initContainers }, { others: [podWithSpec({ containers }, 'other')] })?.reason, 'NodePorts')
})

t.test('the same host port on different host IPs does not conflict', async (t) => {
  const on = (hostIP: string) => ({
    containers: [testContainer('c', { ports: [{ containerPort: 80, hostPort: 8080, hostIP }] })],
  })
  const clash = (own: string, other: string) =>
    admit(on(own), { others: [podWithSpec(on(other), 'other')] })?.reason
  t.equal(clash('127.0.0.1', '10.0.0.1'), undefined)
  t.equal(clash('10.0.0.1', '10.0.0.1'), 'NodePorts')
  t.equal(clash('127.0.0.1', '0.0.0.0'), 'NodePorts')
})

t.test('an unsafe sysctl must be allowlisted, and no sysctl may change a host namespace', async (t) => {
  const setting = (name: string) => ({ securityContext: { sysctls: [{ name, value: '1' }] } })
  t.equal(admit(setting('kernel/shm_rmid_forced')), undefined)
  t.match(admit(setting('kernel.msgmax')), {
    reason: 'SysctlForbidden',
    message: '"kernel.msgmax" not allowlisted',
  })
  t.equal(admit(setting('kernel.msgmax'), { allowedUnsafeSysctls: ['kernel.msg*'] }), undefined)
  t.match(admit({ ...setting('net.ipv4.tcp_rmem'), hostNetwork: true })?.message, 'not allowed with host net')
})
