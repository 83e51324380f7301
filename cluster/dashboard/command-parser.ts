/** Validates a command from a viewer or from a link. */
import { fieldOf } from '../../lib/api/meta/json.ts'
import {
  clusterActions,
  type DashboardCommand,
  linkActions,
  memberActions,
  processActions,
} from './protocol.ts'

const targetActions = [...processActions, ...memberActions]
export const commandUsage =
  `a command is {action} for ${clusterActions.join(', ')}; {action, target} for ${targetActions.join(', ')}; ` +
  `{action, target, peer} for ${linkActions.join(', ')}; or {action, links} for cut-links`

/** Undefined if `body` is no command. Whether its targets exist is checked when it is executed. */
export function parseCommand(body: unknown): DashboardCommand | undefined {
  const action = fieldOf(body, 'action')
  const target = fieldOf(body, 'target')
  const peer = fieldOf(body, 'peer')
  if (isAmong(clusterActions, action)) return { action }
  const links = fieldOf(body, 'links')
  if (action === 'cut-links' && Array.isArray(links) && links.every(Array.isArray)) return { action, links }
  if (typeof target !== 'string') return undefined
  if (isAmong(targetActions, action)) return { action, target }
  return isAmong(linkActions, action) && typeof peer === 'string' ? { action, target, peer } : undefined
}

function isAmong<T>(known: readonly T[], value: unknown): value is T {
  return known.some((one) => one === value)
}
