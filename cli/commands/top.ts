/** `skedia top`: shows the dashboard's event stream in a terminal, or prints it as JSON. */

import { exitCodes } from '../../lib/component/cli-error.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { requireControl, notRunning } from '../../cluster/supervisor/control-client.ts'
import { toneSigns } from '../../cluster/dashboard/phrases.ts'
import type { StreamEvent } from '../../cluster/dashboard/protocol.ts'
import { emptyRecording, readStreamEvents, withStreamEvent } from '../../cluster/dashboard/recording.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import { onTerminalKeys } from '../../lib/platform/node/prompt.ts'
import { outputForm, paint } from '../output/steps.ts'
import { controlSequence } from '../output/terminal.ts'
import { renderTop, topHelp } from '../output/top-screen.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openSelectedCluster } from './cluster-flags.ts'

interface TopFlags extends ClusterFlags {
  readonly once?: boolean
  readonly json?: boolean
}

type Stream = AsyncIterable<readonly StreamEvent[]>

/** The probes and the checker have reported after this many frames. */
const framesPerSnapshot = 12

const controlC = '\u0003'

/** Control sequences of xterm. */
const screen = {
  enter: controlSequence('?1049h') + controlSequence('?25l'),
  leave: controlSequence('?25h') + controlSequence('?1049l'),
  home: controlSequence('H'),
  clearLine: controlSequence('K'),
  clearBelow: controlSequence('J'),
}

export const top: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .addOption(
        command
          .createOption('--once', 'print one screen and exit (the default without a terminal)')
          .conflicts('json'),
      )
      .option('--json', 'print the stream of events, one JSON object per line')
      .action(() => choose((shell) => runTop(shell, command.opts<TopFlags>())))
  },
}

async function runTop(shell: Shell, flags: TopFlags): Promise<number> {
  const { platform, found } = openSelectedCluster(shell, flags)
  const control = requireControl(platform, found)
  const quit = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM'] as const) shell.onSignal(signal, () => quit.abort())
  try {
    const body = await control.events(quit.signal)
    const stream = readStreamEvents(() => body.read())
    if (flags.json) await printEvents(shell, stream)
    else if (shell.stdout.isTty && !flags.once) await redraw(shell, stream, () => quit.abort())
    else if (await printOnce(shell, stream)) return exitCodes.ok
  } catch (error) {
    if (!quit.signal.aborted && !(error instanceof NetworkError)) throw error
  } finally {
    control.close()
  }
  if (quit.signal.aborted) return exitCodes.ok
  throw notRunning(found)
}

async function printEvents(shell: Shell, stream: Stream): Promise<void> {
  for await (const events of stream)
    for (const event of events) shell.stdout.write(`${JSON.stringify(event)}\n`)
}

/** Returns false if the stream ends too early. */
async function printOnce(shell: Shell, stream: Stream): Promise<boolean> {
  let recording = emptyRecording
  for await (const events of stream) {
    recording = events.reduce(withStreamEvent, recording)
    if (recording.frames.length < framesPerSnapshot) continue
    shell.stdout.write(`${renderTop(recording, { columns: shell.stdout.columns(), rows: 50 }).join('\n')}\n`)
    return true
  }
  return false
}

async function redraw(shell: Shell, stream: Stream, quit: () => void): Promise<void> {
  const { stdout } = shell
  const hasColour = outputForm(shell, {}) === 'colour'
  let recording = emptyRecording
  let isHelpShown = false
  const releaseKeys = onTerminalKeys((key) => {
    if (key === 'q' || key === controlC) quit()
    isHelpShown = key === '?' && !isHelpShown
  })
  stdout.write(screen.enter)
  try {
    for await (const events of stream) {
      recording = events.reduce(withStreamEvent, recording)
      const lines = isHelpShown
        ? topHelp
        : renderTop(recording, { columns: stdout.columns() - 1, rows: stdout.rows?.() || 24 })
      const text = lines.join(`${screen.clearLine}\n`)
      stdout.write(screen.home + (hasColour ? coloured(text) : text) + screen.clearBelow)
    }
  } finally {
    releaseKeys()
    stdout.write(screen.leave)
  }
}

function coloured(text: string): string {
  return text
    .replaceAll(toneSigns.good, paint('green', '$&'))
    .replaceAll(toneSigns.warn, paint('yellow', '$&'))
    .replace(/[✗×▒]+/g, paint('red', '$&'))
}
