/** Runs a component's `main.ts` in this process, on the real platform. */
import type { Shell } from '../cluster/host/shell.ts'
import { untilAbandoned } from '../cluster/supervisor/adoption.ts'
import { exitCodes } from '../lib/component/cli-error.ts'
import type { ComponentPlatform, EntryPoint } from '../lib/component/entry-point.ts'
import { silentLog } from '../lib/platform/log.ts'
import { setUmask } from '../lib/platform/node/files.ts'
import { createNodeLog } from '../lib/platform/node/log.ts'
import { watchParent } from '../lib/platform/node/parent.ts'
import { createNodePlatform, installFatalHandlers } from '../lib/platform/node/platform.ts'
import { createFileRecorder } from '../lib/platform/node/recorder.ts'
import type { Platform } from '../lib/platform/platform.ts'
import type { RunSubcommand, Subcommand } from './subcommand.ts'

export function componentCommand(main: EntryPoint): Subcommand {
  const run: RunSubcommand = async (shell) => {
    await main.run(platformOf(shell), shell.args.slice(1))
    return exitCodes.ok
  }
  return {
    define: (command, choose) => {
      main.defineFlags(command).action(() => choose(run))
    },
  }
}

function platformOf(shell: Shell): ComponentPlatform {
  const { env, cwd, root } = shell
  const log = { ...silentLog }
  const platform = createNodePlatform({ log })
  const record = env['SKEDIA_ELECTIONS_FILE']
  return {
    ...platform,
    recorder: record ? createFileRecorder(record) : undefined,
    ...{ env, cwd, root, setUmask },
    openLog: (component, level) => {
      Object.assign(log, createNodeLog({ component, level }))
      installFatalHandlers(platform.fatal)
    },
    untilStopRequested: () => stopRequest(shell, platform),
  }
}

/** A supervised component also exits when its supervisor does, unless a watchdog adopts it. */
function stopRequest(shell: Shell, platform: Platform): Promise<undefined> {
  return new Promise((resolve) => {
    const stop = () => resolve(undefined)
    shell.onSignal('SIGTERM', stop)
    shell.onSignal('SIGINT', stop)
    // Only under a supervisor does the end of standard input mean that the parent has exited.
    if (shell.env['SKEDIA_SUPERVISED'] !== '1') return
    const dir = shell.env['SKEDIA_ADOPTABLE']
    const exit = () => shell.exit(exitCodes.ok)
    watchParent(
      dir
        ? () => {
            void untilAbandoned(platform, dir).finally(exit)
          }
        : exit,
    )
  })
}
