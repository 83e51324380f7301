/** Reads the requests of the control port and of the machine API. */
import { type ProcessAction, actions } from '../../lib/faults/actions.ts'
import type { GroupNames } from '../../lib/faults/active/partition.ts'
import { faultFlawOf, type UntimedFault } from '../../lib/faults/fault.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { readText } from '../../lib/platform/connections/http-text.ts'
import type { HttpRequest } from '../../lib/platform/network.ts'
import { CliError } from '../../lib/component/cli-error.ts'

const requestBytesMax = 64 * 1024

export function parseAct(parsed: unknown): { action: ProcessAction; target: string } {
  if (typeof parsed === 'object' && parsed !== null && 'action' in parsed && 'target' in parsed) {
    const action = actions.find((known) => known === parsed.action)
    if (action !== undefined && typeof parsed.target === 'string') return { action, target: parsed.target }
  }
  throw new CliError({
    code: 'E_USAGE',
    message: 'a control request needs {action, target}',
    found: JSON.stringify(parsed).slice(0, 200),
  })
}

export function parseGroups(parsed: unknown): GroupNames {
  const isGroup = (group: unknown) => Array.isArray(group) && group.every((name) => typeof name === 'string')
  if (Array.isArray(parsed) && parsed.every(isGroup)) return parsed
  throw new CliError({
    code: 'E_USAGE',
    message: 'a partition needs lists of names',
    found: JSON.stringify(parsed).slice(0, 200),
  })
}

export function parseFaults(parsed: unknown): readonly UntimedFault[] {
  const found = Array.isArray(parsed) ? parsed.map((one) => faultFlawOf(one)).find(Boolean) : typeof parsed
  if (Array.isArray(parsed) && found === undefined) return parsed
  throw new CliError({ code: 'E_USAGE', message: 'POST /begin needs a list of faults', found })
}

export async function readJson(request: HttpRequest): Promise<unknown> {
  try {
    return JSON.parse(await readText(request.body, requestBytesMax))
  } catch (error) {
    throw new CliError({
      code: 'E_USAGE',
      message: 'a control request must be JSON',
      found: messageOf(error),
    })
  }
}
