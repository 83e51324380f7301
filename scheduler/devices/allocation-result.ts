/** Writes down a claim's chosen devices as its `status.allocation`. */
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { AllocationResult, DeviceAllocationConfiguration, NodeSelector } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { type Random, uuid } from '../../lib/platform/random.ts'
import { type DeviceChoice, coversAlternative, type DeviceSupply, type WantedClaim } from './allocator.ts'

export function allocationOf(
  claim: WantedClaim,
  all: readonly DeviceChoice[],
  {
    nodeName,
    classOf,
    random,
  }: Pick<DeviceSupply, 'classOf'> & { readonly nodeName: string; readonly random: Random },
): AllocationResult {
  const choices = all.filter(({ alternative }) => alternative.claim === claim)
  const alternatives = [...new Set(choices.map(({ alternative }) => alternative))]
  const results = choices.map(
    ({ alternative: { name, request }, offer: { driver, pool, device, spec }, share }) => ({
      request: name,
      driver,
      pool,
      device,
      adminAccess: request.adminAccess || undefined,
      tolerations: request.tolerations,
      bindingConditions: spec.bindingConditions,
      bindingFailureConditions: spec.bindingFailureConditions,
      ...(share && { shareID: uuid(random), consumedCapacity: share }),
    }),
  )
  const config: readonly DeviceAllocationConfiguration[] = [
    ...[...new Set(alternatives.map(({ request }) => request.deviceClassName))].flatMap((className) => {
      const requests = alternatives
        .filter(({ request }) => request.deviceClassName === className)
        .map(({ name }) => name)
      return (classOf(className)?.spec.config ?? []).map(({ opaque }) => ({
        source: 'FromClass',
        requests,
        opaque,
      }))
    }),
    ...(claim.devices.config ?? [])
      .filter(
        ({ requests }) =>
          !requests?.length || alternatives.some((alternative) => coversAlternative(requests, alternative)),
      )
      .map((own) => ({ ...own, source: 'FromClaim' })),
  ]
  return { devices: { results, config }, nodeSelector: nodesWith(choices, nodeName) }
}

/** The nodes that can use all of the devices. Undefined if any node can. */
function nodesWith(choices: readonly DeviceChoice[], nodeName: string): NodeSelector | undefined {
  const selectors = choices.map(({ offer }) => offer.placement.nodeSelector).filter(isDefined)
  const isLocal = choices.some(
    ({ offer }) => offer.placement.nodeName !== undefined || offer.spec.bindsToNode,
  )
  // Selectors with several terms have no simple intersection. Restrict the allocation to this node instead,
  // which matches all of the selectors.
  if (isLocal || selectors.some(({ nodeSelectorTerms }) => nodeSelectorTerms.length > 1))
    return {
      nodeSelectorTerms: [{ matchFields: [{ key: 'metadata.name', operator: 'In', values: [nodeName] }] }],
    }
  if (selectors.length === 0) return undefined
  const joined = (list: 'matchExpressions' | 'matchFields') =>
    selectors
      .flatMap(({ nodeSelectorTerms }) => nodeSelectorTerms[0]?.[list] ?? [])
      .filter(
        (requirement, index, requirements) =>
          requirements.findIndex((other) => deepEqual(other, requirement)) === index,
      )
  return {
    nodeSelectorTerms: [{ matchExpressions: joined('matchExpressions'), matchFields: joined('matchFields') }],
  }
}
