/** Maps the dashboard's commands to actions and impairments. */
import type { FaultCommand } from '../dashboard/index.ts'
import type { ProcessAction } from '../../lib/faults/actions.ts'
import type { NetworkLink } from '../../lib/faults/links.ts'
import type { ActiveFaults } from '../../lib/faults/active/active-faults.ts'
import { partitionedLinks } from '../../lib/faults/active/wanted-state.ts'

/** This delay shows clearly in the latency of writes once a majority of the disks is slow. */
const slowDiskDelayMs = 100

/**
 * Carries out an action, and returns the name of the target that it affected. `heal` also takes the target
 * `all`.
 */
export type Act = (action: ProcessAction, target: string) => Promise<{ readonly name: string }>

/** @throws CliError, FaultRefused */
export async function executeCommand(
  faults: ActiveFaults,
  act: Act,
  command: FaultCommand,
): Promise<unknown> {
  if (command.action === 'heal-all') return act('heal', 'all')
  if (command.action === 'cut-links')
    return faults.impair({
      kind: 'cut',
      links: command.links.flatMap((link) => [link, link.toReversed()]),
    })
  const { target } = command
  switch (command.action) {
    case 'restart':
      return act('start', (await act('kill', target)).name)
    case 'isolate':
      return act('cut', target)
    case 'rejoin':
      return act('heal', target)
    case 'slow-disk':
      return faults.impair({ kind: 'slow-disk', member: target, delayMs: slowDiskDelayMs })
    case 'heal-disk':
      return faults.clear(
        faults
          .impairments()
          .filter((one) => (one.kind === 'slow-disk' || one.kind === 'hung-disk') && one.member === target)
          .map(({ id }) => id),
      )
    case 'cut-link':
      return faults.impair({
        kind: 'cut',
        links: [
          [target, command.peer],
          [command.peer, target],
        ],
      })
    case 'heal-link':
      await faults.end((fault) =>
        partitionedLinks(faults.layout, [fault]).some(([from, to]) => from === target && to === command.peer),
      )
      return healLink(faults, [target, command.peer])
    default:
      return act(command.action, target)
  }
}

/** Heals the link between `ends`. The other links of the same partition stay cut. */
async function healLink(faults: ActiveFaults, ends: NetworkLink): Promise<void> {
  for (const cut of faults.impairments()) {
    if (cut.kind !== 'cut') continue
    const links = cut.links.filter((link) => !link.every((name) => ends.includes(name)))
    if (links.length === cut.links.length) continue
    if (links.length > 0) await faults.impair({ ...cut, links })
    await faults.clear([cut.id])
  }
}
