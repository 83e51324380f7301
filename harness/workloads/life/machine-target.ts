/** Applies the events of a cluster's life to its machine. */
import { mutatingWebhookConfigurations } from '../../../lib/api/admissionregistration/mutating-webhook-configuration.ts'
import { validatingAdmissionPolicies } from '../../../lib/api/admissionregistration/validating-admission-policy.ts'
import { validatingAdmissionPolicyBindings } from '../../../lib/api/admissionregistration/validating-admission-policy-binding.ts'
import { configMaps } from '../../../lib/api/core/config-map.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import { secrets } from '../../../lib/api/core/secret.ts'
import { portOf, processNamed } from '../../../cluster/definition/cluster-file.ts'
import { isMember } from '../../../lib/faults/active/fault-target.ts'
import { type FaultEffect, isAppliedBy, type UntimedFault } from '../../../lib/faults/fault.ts'
import { type Undo, UnsupportedFault } from '../../../lib/faults/target.ts'
import { messageOf, unreachable } from '../../../lib/platform/assert.ts'
import type { LifeMachine } from './machine.ts'
import { LifeViolation, type LifeObserver } from './observer.ts'
import { rotateClusterKeys } from './rotation.ts'
import { survivor } from './workload.ts'

/** Injects one event. Most events leave the repair to the operator: whatever they stop stays down. */
export async function injectInto(
  observer: LifeObserver,
  machine: LifeMachine,
  fault: UntimedFault,
): Promise<Undo | void> {
  if (!isAppliedBy('life', fault)) throw new UnsupportedFault('a machine', fault)
  const reboot = async (): Promise<void> => {
    await down(machine)
    await machine.reboot({ losesUnsynced: false })
  }
  switch (fault.kind) {
    case 'kill':
    case 'stop':
      return machine.signal(fault.target, fault.kind === 'kill' ? 'SIGKILL' : 'SIGTERM')
    case 'pause':
      return machine.signal(fault.target, 'SIGSTOP').then(() => () => machine.signal(fault.target, 'SIGCONT'))
    case 'isolate':
      return machine.isolate?.()
    case 'firewall':
      if (!machine.block) throw new UnsupportedFault('a real machine', fault)
      return machine.block(fault.target, portOf(processNamed(observer.cluster, fault.to), 'peer'))
    case 'power-cut':
      return machine.reboot({ losesUnsynced: true })
    case 'reboot':
      return reboot()
    case 'down-and-up':
      return down(machine)
    case 'upgrade':
      await machine.skedia('upgrade')
      return undefined
    case 'rotate':
      return rotateClusterKeys(observer, fault)
    case 'clock-step':
      return machine.stepClock(fault.offsetMs)
    case 'full-disk':
    case 'no-inodes':
    case 'read-only-disk':
      if (fault.kind === 'read-only-disk' && fault.target.startsWith('n'))
        return breakNodeDisk(observer, fault.target)
      return machine.impairDisk(fault.kind)
    case 'absent-disk':
      return reboot().then(() => machine.hide(`${machine.dir}/${fault.directory}`))
    case 'full-store':
      return fillStore(observer)
    case 'move-directory':
      return reboot().then(() => move(observer, fault.keepsOld))
    case 'old-copy':
      return isMember(fault.target)
        ? revertMember(observer, fault.target)
        : revertNode(observer, fault.target, reboot)
    case 'broken-admission':
      return breakAdmission(observer, fault)
    default:
      return unreachable(fault)
  }
}

/** @throws LifeViolation */
async function down(machine: LifeMachine): Promise<void> {
  const { isOk } = await machine.skedia('down')
  const left = machine.processes().find(({ name }) => /^[a-z]\d+$/.test(name))
  if (isOk && left) throw new LifeViolation('commands are true', `${left.name} is left after skedia down`)
}

async function breakNodeDisk(observer: LifeObserver, name: string): Promise<Undo> {
  const undo = await observer.machine.makeReadOnly(`${observer.machine.dir}/nodes/${name}`)
  await observer.eventually('status is true', `${name} to stop attracting pods`, async () => {
    const { spec } = await observer.all(nodes).get(name)
    return !spec.taints?.some(({ effect }) => effect === 'NoSchedule') && 'it has no taint'
  })
  return undo
}

async function move({ machine }: LifeObserver, keepsOld: boolean): Promise<void> {
  const from = machine.dir
  const to = machine.dir.replace(/\d*$/, (number) => `${Number(number) + 1}`)
  await (await machine.copy(from))(to)
  if (!keepsOld) await machine.remove(from)
  machine.dir = to
}

async function revertMember(observer: LifeObserver, name: string): Promise<void> {
  const { machine } = observer
  const directory = `${machine.dir}/data/${name}`
  await machine.skedia('kill', name, '--no-measure')
  const putBack = await machine.copy(directory)
  await machine.skedia('start', name)
  await observer.eventually('the advice works', `${name} to catch up`, async () => {
    // Make writes that the copy lacks. The stand-ins of the apiservers write all the time, so with them it is
    // enough to wait.
    if (observer.site.withStore) await observer.sleep(2000)
    else
      await observer
        .all(configMaps)
        .create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { generateName: 'later-' } })
    const { status } = await machine.skedia('status')
    return !status?.members.some((row) => row.name === name && row.healthy) && 'it is not healthy'
  })
  await machine.skedia('kill', name, '--no-measure')
  await putBack(directory)
}

/** Puts back an old copy of a node's directory, after containers have restarted and pods have changed. */
async function revertNode(observer: LifeObserver, name: string, reboot: () => Promise<void>): Promise<void> {
  const { machine } = observer
  const directory = `${machine.dir}/nodes/${name}`
  await reboot()
  const putBack = await machine.copy(directory)
  await machine.skedia('up')
  await observer.eventually(
    'no difference',
    `${survivor} to run`,
    async () => {
      await (await observer.shell(survivor)).read('/keys/value')
    },
    360_000,
  )
  await observer.sleep(3000)
  await reboot()
  await putBack(directory)
}

const fillerLabels = { role: 'filler' }

async function fillStore(observer: LifeObserver): Promise<Undo> {
  const stringData = { filler: 'x'.repeat(Math.min(700_000, observer.machine.quotaBytes / 40)) }
  const secret = {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { generateName: 'filler-', labels: fillerLabels },
    stringData,
  } as const
  // Go on until four writes in a row are refused. The first refusals are temporary, because they make the
  // apiservers compact the store.
  for (let count = 0, refusals = 0; refusals < 4; count += 1) {
    if (count > 400) throw new LifeViolation('nothing lost', 'the quota refuses nothing')
    const refusal = await observer
      .all(secrets)
      .create(secret)
      .then(() => '', messageOf)
    refusals = /quota|nospace/.test(refusal) ? refusals + 1 : 0
    if (refusal !== '') await observer.sleep(1000)
  }
  return () =>
    observer.eventually('the advice works', 'the deletion of the Secrets', () =>
      observer.all(secrets).deleteCollection({ labelSelector: 'role=filler' }),
    )
}

/** Breaks admission until the operator repairs it, with the command that `status` prints. */
async function breakAdmission(
  observer: LifeObserver,
  { by, of }: FaultEffect<'broken-admission'>,
): Promise<void> {
  const apiVersion = 'admissionregistration.k8s.io/v1'
  const metadata = { name: 'broken' }
  const matched =
    of === 'pods' ? { apiGroups: [''], resources: ['pods'] } : { apiGroups: ['*'], resources: ['*/*'] }
  const rules = [{ ...matched, apiVersions: ['*'], operations: ['CREATE', 'UPDATE'] }]
  if (by === 'webhook') {
    const clientConfig = { service: { namespace: 'default', name: 'no-pods-yet' } }
    const webhooks = [
      {
        name: 'broken.example.com',
        rules,
        clientConfig,
        sideEffects: 'None',
        admissionReviewVersions: ['v1'],
      },
    ]
    await observer.create(mutatingWebhookConfigurations, {
      apiVersion,
      kind: 'MutatingWebhookConfiguration',
      metadata,
      webhooks,
    })
  } else {
    const spec = {
      matchConstraints: { resourceRules: rules },
      validations: [{ expression: 'object.spec.misspelt == 1' }],
    }
    await observer.create(validatingAdmissionPolicies, {
      apiVersion,
      kind: 'ValidatingAdmissionPolicy',
      metadata,
      spec,
    })
    const binding = { policyName: 'broken', validationActions: ['Deny'] }
    await observer.create(validatingAdmissionPolicyBindings, {
      apiVersion,
      kind: 'ValidatingAdmissionPolicyBinding',
      metadata,
      spec: binding,
    })
  }
}
