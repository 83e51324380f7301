import t from 'tap'
import {
  bindCompletedAnnotation,
  boundByControllerAnnotation,
  provisionedByAnnotation,
  selectedNodeAnnotation,
} from '../../lib/api/core/volume-binding.ts'
import { type ObservedClaim, planClaim } from './claim-plan.ts'
import { claimOf, classOf, volumeOf } from './objects.fixture.ts'
import { planVolume } from './volume-plan.ts'

const nothingElse = {
  candidates: [],
  named: undefined,
  storageClass: undefined,
  defaultClass: undefined,
  waitingPods: [],
}
const plan = (claim: ObservedClaim['claim'], more: Partial<ObservedClaim> = {}) =>
  planClaim({ ...nothingElse, claim, ...more })
const bound = { annotations: { [bindCompletedAnnotation]: 'yes' } }

t.test('a PVC binds to a matching PV, or stays Pending with a reason', (t) => {
  t.match(plan(claimOf('c'), { candidates: [volumeOf('v')] }), {
    type: 'bind',
    volume: { metadata: { name: 'v' } },
  })
  t.match(plan(claimOf('c')), { type: 'pend', event: { reason: 'FailedBinding' } })
  t.match(plan(claimOf('c', { storageClassName: 'fast' }), { storageClass: classOf('fast') }), {
    type: 'provision',
  })
  t.end()
})

t.test('a WaitForFirstConsumer PVC waits for its pod, then for provisioning', (t) => {
  const storageClass = classOf('local', { volumeBindingMode: 'WaitForFirstConsumer' })
  const spec = { storageClassName: 'local' }
  const candidates = [volumeOf('v', spec)]
  t.match(plan(claimOf('c', spec), { storageClass, candidates }), {
    type: 'pend',
    event: {
      reason: 'WaitForFirstConsumer',
      message: 'waiting for first consumer to be created before binding',
    },
  })
  t.match(plan(claimOf('c', spec), { storageClass, waitingPods: ['a', 'b'] }), {
    event: { reason: 'WaitForPodScheduled', message: 'waiting for pods a,b to be scheduled' },
  })
  const chosen = claimOf('c', spec, { annotations: { [selectedNodeAnnotation]: 'n1' } })
  t.match(plan(chosen, { storageClass }), { type: 'provision' })
  t.end()
})

t.test('the default class is assigned retroactively, unless the class is explicitly empty', (t) => {
  const { storageClassName: _, ...spec } = claimOf('c').spec
  const unset = { ...claimOf('c'), spec }
  t.match(plan(unset, { defaultClass: 'standard' }), { type: 'take-class', name: 'standard' })
  t.match(plan(claimOf('c'), { defaultClass: 'standard' }), { type: 'pend' })
  t.end()
})

t.test('a PVC with volumeName binds to that PV or reports why it cannot', (t) => {
  const claim = claimOf('c', { volumeName: 'v', storage: '2Gi' })
  t.match(plan(claim), { type: 'pend', event: undefined })
  t.match(plan(claim, { named: volumeOf('v', { storage: '2Gi' }) }), { type: 'bind' })
  t.match(plan(claim, { named: volumeOf('v') }), {
    event: {
      reason: 'VolumeMismatch',
      message: 'Cannot bind to requested volume "v": requested PV is too small',
    },
  })
  const others = volumeOf('v', { claimRef: { namespace: 'default', name: 'other' } })
  t.match(plan(claim, { named: others }), {
    event: { reason: 'FailedBinding', message: 'volume "v" already bound to a different claim.' },
  })
  t.end()
})

t.test('a bound PVC whose PV is deleted becomes Lost', (t) => {
  const claim = claimOf('c', { volumeName: 'v' }, bound)
  t.match(plan(claim), { type: 'lose', event: { reason: 'ClaimLost' } })
  const reference = { namespace: 'default', name: 'c' }
  t.match(plan(claim, { named: volumeOf('v', { claimRef: { ...reference, uid: 'uid-c' } }) }), {
    type: 'bind',
  })
  t.match(plan(claim, { named: volumeOf('v', { claimRef: { ...reference, uid: 'other' } }) }), {
    type: 'lose',
    event: { reason: 'ClaimMisbound' },
  })
  t.end()
})

t.test("a PV's phase tracks its PVC", (t) => {
  const claimRef = { namespace: 'default', name: 'c', uid: 'uid-c' }
  const volume = volumeOf('v', { claimRef })
  t.match(planVolume({ volume: volumeOf('v'), claim: undefined }), { type: 'phase', phase: 'Available' })
  t.match(planVolume({ volume, claim: undefined }), { type: 'reclaim' })
  t.match(planVolume({ volume, claim: claimOf('c') }), { type: 'sync-claim' })
  t.match(planVolume({ volume, claim: claimOf('c', { volumeName: 'v' }) }), { phase: 'Bound' })
  t.match(planVolume({ volume, claim: claimOf('c', { volumeMode: 'Block' }) }), { type: 'mismatch' })
  t.end()
})

t.test('a second PV for the same PVC is unbound, or deleted if it was provisioned', (t) => {
  const claimRef = { namespace: 'default', name: 'c', uid: 'uid-c' }
  const claim = claimOf('c', { volumeName: 'other' })
  const chosen = volumeOf('v', { claimRef }, { annotations: { [boundByControllerAnnotation]: 'yes' } })
  t.match(planVolume({ volume: chosen, claim }), { type: 'unbind' })
  const made = volumeOf(
    'v',
    { claimRef, persistentVolumeReclaimPolicy: 'Delete' },
    { annotations: { [provisionedByAnnotation]: 'x' } },
  )
  t.match(planVolume({ volume: made, claim }), { type: 'reclaim' })
  t.end()
})
