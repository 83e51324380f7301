/**
 * DynamicResources allocates devices to a pod's ResourceClaims, on the node that the pod is bound to.
 *
 *   filter      an allocated claim must be usable from the node, and the others must fit its free devices
 *   postFilter  frees a claim that only this pod holds, and that keeps it from every node
 *   reserve     takes the chosen devices in memory
 *   preBind     stores the allocations, and waits for devices that have binding conditions
 *
 * Source: KEP-4381, KEP-4816, KEP-5007.
 */
import { matchesNodeSelector } from '../../lib/api/core/node-affinity.ts'
import { isConditionTrue } from '../../lib/api/meta/conditions.ts'
import { controllerOf } from '../../lib/api/meta/owner.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import type { Node, ResourceClaim } from '../../lib/api/persisted.ts'
import { resourceClaimNameOf, resourceClaimNamesOf } from '../../lib/api/resource/pod-claims.ts'
import { consumersMax, shareIdOf } from '../../lib/api/resource/resource-claim.ts'
import { formatTime, sleep } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import { allocationOf } from '../devices/allocation-result.ts'
import {
  allocate,
  alternativesOf,
  type DeviceChoice,
  type DeviceSupply,
  type WantedClaim,
} from '../devices/allocator.ts'
import type { DeviceView } from '../devices/device-view.ts'
import type { ClusterChange } from '../framework/cluster-change.ts'
import { type CycleState, StateSlot } from '../framework/cycle-state.ts'
import { maxNodeScore, type Plugin, type QueueingHint } from '../framework/extension-points.ts'
import type { Handle } from '../framework/handle.ts'
import { unresolvable } from '../framework/rejection.ts'

const name = 'DynamicResources'
const bindingTimeoutMs = 600_000
const bindingPollMs = 250

interface Findings {
  readonly claims: readonly ResourceClaim[]
  readonly wanted: ReadonlyMap<ResourceClaim, WantedClaim>
  readonly supply: DeviceSupply
  readonly choices: Map<string, readonly DeviceChoice[]>
  /** Allocated claims that ruled out a node. */
  readonly obstacles: Set<ResourceClaim>
  /** Set by reserve: the claims, each with an allocation. */
  held: readonly ResourceClaim[]
}

const hints: readonly QueueingHint[] = [
  { resource: 'node', actions: ['add', 'updateLabel'] },
  { resource: 'resourceClaim', actions: ['add', 'update', 'delete'], shouldRequeue: isRelevant },
  { resource: 'resourceSlice', actions: ['add', 'update', 'delete'] },
  { resource: 'deviceClass', actions: ['add', 'update'] },
  { resource: 'ownPod', actions: ['updateClaims'] },
  // A failed binding frees its devices without writing any claim, so also requeue when an assigned pod with
  // claims is removed.
  {
    resource: 'assignedPod',
    actions: ['delete'],
    shouldRequeue: (_pod, change) =>
      change.resource === 'assignedPod' && change.previous?.spec.resourceClaims !== undefined,
  },
]

export function dynamicResources(handle: Handle): Plugin {
  const { clock } = handle
  const { devices } = handle.listers
  if (devices === undefined) return { name }
  const slot = new StateSlot<Findings>()
  const release = (state: CycleState, pod: PodInfo): void => {
    for (const claim of slot.read(state)?.held ?? []) devices.view.release(claim, pod.uid)
  }
  return {
    name,
    hints,
    preEnqueue(pod) {
      const claims = claimsOf(devices.view, pod)
      return typeof claims === 'string' ? unresolvable(name, claims) : undefined
    },
    preFilter(state, pod) {
      if (!pod.pod.spec.resourceClaims) return { kind: 'skip' }
      const findings = findingsOf(devices.view, pod)
      if (typeof findings === 'string') return { kind: 'rejected', rejection: unresolvable(name, findings) }
      slot.write(state, findings)
      return undefined
    },
    filter(state, _pod, { name: nodeName, node }) {
      const findings = slot.read(state)
      if (findings === undefined) return undefined
      const obstacles = findings.claims.filter((claim) => !isUsableOn(node, claim, clock.wallMs()))
      for (const claim of obstacles) findings.obstacles.add(claim)
      if (obstacles.length > 0) return unresolvable(name, 'resourceclaim not available on the node')
      const choices = allocate([...findings.wanted.values()], node, findings.supply)
      if (typeof choices === 'string') return unresolvable(name, `cannot allocate all claims: ${choices}`)
      findings.choices.set(nodeName, choices)
      return undefined
    },
    postFilter: (state, pod, _diagnosis, signal) =>
      freeObstacle(devices, { state, findings: slot.read(state) }, pod, signal),
    preScore: (state) =>
      slot
        .read(state)
        ?.claims.some(({ spec }) => spec.devices?.requests?.some(({ firstAvailable }) => firstAvailable))
        ? undefined
        : 'skip',
    score: (state, _pod, node) => preferenceOf(slot.read(state)?.choices.get(node.name) ?? []),
    reserve(state, pod, nodeName) {
      const findings = slot.read(state)
      if (findings === undefined) return undefined
      const held = plannedClaims(handle, devices.view, findings, nodeName)
      if (typeof held === 'string') return unresolvable(name, held)
      findings.held = held
      for (const claim of held) devices.view.hold(claim, pod.uid)
      state.waitsForOthers ||= held.some((claim) => readinessOf(claim, clock.wallMs()) === 'waiting')
      return undefined
    },
    unreserve: release,
    async preBind(state, pod, _nodeName, signal) {
      const held = slot.read(state)?.held ?? []
      for (const claim of held) await devices.writer.reserve(claim, pod, signal)
      release(state, pod)
      for (const claim of held) await untilReady(handle, devices.view, { claim, pod }, signal)
      return undefined
    },
  }
}

async function freeObstacle(
  { view, writer }: NonNullable<Handle['listers']['devices']>,
  { state, findings }: { readonly state: CycleState; readonly findings: Findings | undefined },
  pod: PodInfo,
  signal: AbortSignal,
) {
  const own = [...(findings?.obstacles ?? [])].find(
    (claim) => !view.isHeld(claim) && (claim.status.reservedFor ?? []).every(({ uid }) => uid === pod.uid),
  )
  if (own && !state.confirm()) return { nominatedNodeName: undefined, message: '' }
  if (own) await writer.deallocate(own, signal)
  sometimes('scheduler: a claim that its pod cannot use is deallocated', own !== undefined)
  return { nominatedNodeName: undefined, message: own ? 'deallocation of ResourceClaim completed' : '' }
}

/** Whether the change is to one of the pod's claims, or frees devices. */
function isRelevant(pod: PodInfo, change: ClusterChange): boolean {
  if (change.resource !== 'resourceClaim') return true
  const { previous, next } = change
  const isOwn =
    next?.metadata.namespace === pod.namespace && resourceClaimNamesOf(pod.pod).includes(next.metadata.name)
  return isOwn || (previous !== undefined && !next?.status.allocation)
}

/** The pod's claims, or why it must wait for them. */
function claimsOf(view: DeviceView, pod: PodInfo): ReadonlySet<ResourceClaim> | string {
  const claims = new Set<ResourceClaim>()
  for (const entry of pod.pod.spec.resourceClaims ?? []) {
    const claimName = resourceClaimNameOf(pod.pod, entry)
    if (claimName === null) continue
    if (claimName === undefined)
      return `waiting for a ResourceClaim to be made from the template "${entry.resourceClaimTemplateName}"`
    const claim = view.claim(pod.namespace, claimName)
    const subject = `resourceclaim "${claimName}"`
    if (!claim) return `${subject} not found`
    if (claim.metadata.deletionTimestamp !== undefined) return `${subject} is being deleted`
    if (entry.resourceClaimTemplateName && controllerOf(claim)?.uid !== pod.uid)
      return `${subject} was not created for this pod`
    claims.add(claim)
  }
  return claims
}

/** What the pod needs, or why it cannot be scheduled on any node. */
function findingsOf(view: DeviceView, pod: PodInfo): Findings | string {
  const claims = claimsOf(view, pod)
  if (typeof claims === 'string') return claims
  for (const {
    metadata,
    status: { reservedFor = [] },
  } of claims)
    if (reservedFor.length >= consumersMax && !reservedFor.some(({ uid }) => uid === pod.uid))
      return `resourceclaim "${metadata.name}" is in use by ${consumersMax} pods`
  const supply = view.supply()
  const pending = [...claims].filter(({ status }) => !status.allocation)
  const wanted = new Map(
    pending.map((claim) => [claim, { name: claim.metadata.name, devices: claim.spec.devices ?? {} }]),
  )
  for (const claim of wanted.values())
    for (const {
      name: request,
      request: { deviceClassName },
    } of (claim.devices.requests ?? []).flatMap((one) => alternativesOf(claim, one)))
      if (!supply.classOf(deviceClassName))
        return `request ${request}: device class ${deviceClassName} does not exist`
  return { claims: [...claims], wanted, supply, choices: new Map(), obstacles: new Set(), held: [] }
}

/** The claims with their allocations for the node. */
function plannedClaims(
  { clock, random }: Handle,
  view: DeviceView,
  findings: Findings,
  nodeName: string,
): readonly ResourceClaim[] | string {
  const choices = findings.choices.get(nodeName) ?? []
  const changed = findings.claims.find(
    (claim) => view.claim(claim.metadata.namespace, claim.metadata.name) !== claim,
  )
  if (changed) return `resourceclaim "${changed.metadata.name}" has changed`
  return findings.claims.map((claim) => {
    const wanted = findings.wanted.get(claim)
    if (!wanted) return claim
    const allocation = allocationOf(wanted, choices, { nodeName, classOf: findings.supply.classOf, random })
    const waits = allocation.devices?.results?.some(({ bindingConditions }) => bindingConditions)
    return {
      ...claim,
      status: {
        allocation: { ...allocation, allocationTimestamp: waits ? formatTime(clock.wallMs()) : undefined },
      },
    }
  })
}

/** Prefers the nodes on which requests get their earlier alternatives. */
function preferenceOf(choices: readonly DeviceChoice[]): number {
  const ranks = [...new Set(choices.map(({ alternative }) => alternative))].map(({ rank }) => rank)
  return Math.round(maxNodeScore / (1 + ranks.reduce((sum, rank) => sum + rank, 0)))
}

/** The state of the binding conditions of a claim's devices. */
function readinessOf({ status }: ResourceClaim, nowMs: number): 'ready' | 'waiting' | 'failed' {
  let isWaiting = false
  for (const result of status.allocation?.devices?.results ?? []) {
    const conditions = status.devices?.find((device) => shareIdOf(device) === shareIdOf(result))?.conditions
    if (result.bindingFailureConditions?.some((type) => isConditionTrue(conditions, type))) return 'failed'
    isWaiting ||= result.bindingConditions?.some((type) => !isConditionTrue(conditions, type)) ?? false
  }
  if (!isWaiting) return 'ready'
  return nowMs > (parseApiTime(status.allocation?.allocationTimestamp) ?? nowMs) + bindingTimeoutMs
    ? 'failed'
    : 'waiting'
}

async function untilReady(
  handle: Handle,
  view: DeviceView,
  { claim, pod }: { claim: ResourceClaim; pod: PodInfo },
  signal: AbortSignal,
): Promise<void> {
  for (; ; await sleep(handle.clock, bindingPollMs, signal)) {
    const current = view.claim(pod.namespace, claim.metadata.name)
    if (!handle.podNow(pod) || !current?.status.allocation)
      throw new Error(`resourceclaim "${claim.metadata.name}" is no longer allocated to the pod`)
    const readiness = readinessOf(current, handle.clock.wallMs())
    if (readiness === 'ready') return
    if (readiness === 'failed')
      throw new Error(`a device of resourceclaim "${claim.metadata.name}" failed or timed out while binding`)
  }
}

function isUsableOn(node: Node, claim: ResourceClaim, nowMs: number): boolean {
  const { nodeSelector } = claim.status.allocation ?? {}
  return (!nodeSelector || matchesNodeSelector(nodeSelector, node)) && readinessOf(claim, nowMs) !== 'failed'
}
