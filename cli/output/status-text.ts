/** The text output of `skedia status`. */
import type { ReportedProblem } from '../../lib/component/problem.ts'
import type { ClusterStatus, MemberRow, ProcessRow } from '../../cluster/supervisor/cluster-status.ts'
import type { MachineRow } from '../../cluster/supervisor/machine-status.ts'
import { formatAge, renderTable } from './table.ts'
import { withProgram } from '../../cluster/host/messages/hints.ts'

/** Ends with a line break. */
export function renderStatus(status: ClusterStatus, program: string = 'skedia'): string {
  return [
    renderProblems(status.problems, program) + headline(status),
    machinesTable(status.machines ?? []),
    membersTable(status.members),
    processesTable(status),
  ]
    .filter((part) => part !== '')
    .join('\n')
}

function headline(status: ClusterStatus): string {
  const up = status.members.filter((row) => row.term !== null && row.role !== 'forked').length
  const total = status.members.length
  const pods =
    status.runtime.kind === 'fake'
      ? `\n   pods are SIMULATED by the fake runtime (${status.runtime.reason ?? 'requested'})`
      : ''
  const term = status.members.find((row) => row.name === status.leader)?.term
  const spare = (count: number, noun: string) => `${count} more ${noun}${count === 1 ? '' : 's'}`
  const { toleratesLosing, toleratesLosingMachines: machines } = status
  const more = `${spare(toleratesLosing, 'member')}${machines === undefined ? '' : `, or ${spare(machines, 'machine')}`}`
  const leadership = status.quorum ? `${status.leader} leads term ${term}` : 'no quorum'
  const mark = status.problems.length > 0 ? ' ' : status.quorum ? '✓' : '✗'
  return ` ${mark} ${status.name}: ${leadership} · ${up} of ${total} members up · can lose ${more}${pods}\n`
}

/** A fix that several problems share is printed only under the first of them. */
export function renderProblems(problems: readonly ReportedProblem[], program: string): string {
  const lines = problems.flatMap(({ severity, message, fixes }) => [
    ` ${severity === 'error' ? '✗' : '!'} ${message}\n`,
    ...fixes.map(
      ({ command, why }) => `   fix     ${withProgram(command, program)}${why ? `   ${why}` : ''}\n`,
    ),
  ])
  return [...new Set(lines)].join('')
}

export function machinesTable(machines: readonly MachineRow[]): string {
  const rows = machines.map((row) => [
    row.node,
    row.address,
    row.role,
    row.state,
    row.version ?? '–',
    row.processes?.join(' ') ?? '',
  ])
  return rows.length === 0
    ? ''
    : renderTable([['machine', 'address', 'role', 'state', 'version', 'processes'], ...rows], '   ')
}

export function membersTable(members: readonly MemberRow[]): string {
  const heading = ['member', 'state', 'term', 'commit', 'applied', 'lag', 'fsync p99', 'up', 'pid']
  return renderTable([heading, ...members.map(memberCells)], '   ')
}

function memberCells(row: MemberRow): readonly string[] {
  return [
    row.name,
    row.cut ? `${row.role}, cut off` : row.role,
    cell(row.term),
    cell(row.commitIndex),
    cell(row.appliedIndex),
    row.lag === 0 ? '–' : cell(row.lag),
    row.fsyncP99Ms === null ? '–' : `${row.fsyncP99Ms.toFixed(1)} ms`,
    row.upMs === null ? '–' : formatAge(row.upMs),
    cell(row.pid),
  ]
}

function processesTable({ processes, machines = [] }: ClusterStatus): string {
  const heading = ['process', 'kind', 'state', 'leader', 'restarts', 'up', 'pid']
  const cellsOf = (row: ProcessRow) => [
    row.name,
    row.kind,
    row.state,
    row.leading === null ? '' : row.leading ? 'yes' : 'no',
    `${row.restarts}`,
    row.upMs === null ? '–' : formatAge(row.upMs),
    cell(row.pid),
  ]
  if (machines.length === 0) return renderTable([heading, ...processes.map(cellsOf)], '   ')
  const machineOf = ({ name }: ProcessRow) => machines.find((one) => one.processes?.includes(name))
  const grouped = [...machines, undefined].flatMap((machine) =>
    processes
      .filter((row) => machineOf(row) === machine)
      .map((row, at) => [at === 0 ? (machine?.node ?? 'host') : '', ...cellsOf(row)]),
  )
  return renderTable([['machine', ...heading], ...grouped], '   ')
}

function cell(value: number | null): string {
  return value === null ? '–' : `${value}`
}
