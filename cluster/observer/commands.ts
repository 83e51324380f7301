/** Maps the dashboard's commands to supervisor actions and impairments. */
import type { FaultCommand } from '../dashboard/index.ts'
import type { Link } from '../../lib/faults/links.ts'
import type { ActiveFaults } from '../../lib/faults/active/active-faults.ts'
import { partitionedLinks } from '../../lib/faults/active/wanted-state.ts'
import { act } from '../supervisor/fault-commands.ts'
import type { Supervisor } from '../supervisor/supervisor.ts'

/** This delay shows clearly in the latency of writes once a majority of the disks is slow. */
const slowDiskDelayMs = 100

/** @throws CliError */
export async function executeCommand(supervisor: Supervisor, command: FaultCommand): Promise<unknown> {
  if (command.action === 'heal-all') return act(supervisor, 'heal', 'all')
  const { faults } = supervisor
  if (command.action === 'cut-links')
    return faults.impair({
      kind: 'cut',
      links: command.links.flatMap((link) => [link, link.toReversed()]),
    })
  const { target } = command
  switch (command.action) {
    case 'restart':
      return act(supervisor, 'start', (await act(supervisor, 'kill', target)).name)
    case 'isolate':
      return act(supervisor, 'cut', target)
    case 'rejoin':
      return act(supervisor, 'heal', target)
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
      return act(supervisor, command.action, target)
  }
}

/** The other links of a partition stay cut. */
async function healLink(faults: ActiveFaults, ends: Link): Promise<void> {
  for (const cut of faults.impairments()) {
    if (cut.kind !== 'cut') continue
    const links = cut.links.filter((link) => !link.every((name) => ends.includes(name)))
    if (links.length === cut.links.length) continue
    if (links.length > 0) await faults.impair({ ...cut, links })
    await faults.clear([cut.id])
  }
}
