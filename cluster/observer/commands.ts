/** Maps the dashboard's commands to supervisor actions and impairments. */
import type { FaultCommand } from '../../dashboard/index.ts'
import type { Link } from '../../faults/links.ts'
import type { ImpairmentBoard } from '../../faults/impairments/impairment-board.ts'
import { partitionedLinks } from '../../faults/hosts/host-fault.ts'
import { layoutOf } from '../supervisor/roles.ts'
import type { Supervisor } from '../supervisor/supervisor.ts'

/** Clearly visible in write latency once a majority has it. */
const slowDiskDelayMs = 100

/** @throws CliError */
export async function executeCommand(supervisor: Supervisor, command: FaultCommand): Promise<unknown> {
  if (command.action === 'heal-all') return supervisor.act('heal', 'all')
  const { impairments, hosts } = supervisor.faults
  if (command.action === 'cut-links')
    return impairments.impair({
      kind: 'cut',
      links: command.links.flatMap((link) => [link, link.toReversed()]),
    })
  const { target } = command
  switch (command.action) {
    case 'restart':
      return supervisor.act('start', (await supervisor.act('kill', target)).name)
    case 'isolate':
      return supervisor.act('cut', target)
    case 'rejoin':
      return supervisor.act('heal', target)
    case 'slow-disk':
      return impairments.impair({ kind: 'slow-disk', member: target, delayMs: slowDiskDelayMs })
    case 'heal-disk':
      return impairments.clear(
        impairments
          .list()
          .filter((one) => (one.kind === 'slow-disk' || one.kind === 'hung-disk') && one.member === target)
          .map(({ id }) => id),
      )
    case 'cut-link':
      return impairments.impair({
        kind: 'cut',
        links: [
          [target, command.peer],
          [command.peer, target],
        ],
      })
    case 'heal-link':
      await hosts.end((fault) =>
        partitionedLinks(layoutOf(supervisor.cluster), [fault]).some(
          ([from, to]) => from === target && to === command.peer,
        ),
      )
      return healLink(impairments, [target, command.peer])
    default:
      return supervisor.act(command.action, target)
  }
}

/** The other links of a partition stay cut. */
async function healLink(impairments: ImpairmentBoard, ends: Link): Promise<void> {
  for (const cut of impairments.list()) {
    if (cut.kind !== 'cut') continue
    const links = cut.links.filter((link) => !link.every((name) => ends.includes(name)))
    if (links.length === cut.links.length) continue
    if (links.length > 0) await impairments.impair({ ...cut, links })
    await impairments.clear([cut.id])
  }
}
