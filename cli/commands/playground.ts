/** `skedia playground`: writes the page that runs a simulated cluster. See `docs/guides/playground.md`. */
import type { Shell } from '../../cluster/host/shell.ts'
import { absolute } from '../../cluster/state/directory/location.ts'
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Files, FilesError } from '../../lib/platform/files.ts'
import { hasProgram } from '../../lib/platform/host/programs.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { createNodeProcesses } from '../../lib/platform/node/processes.ts'
import type { Subcommand } from '../subcommand.ts'

/** Every playground has this text in its head. */
const marker = '<meta name="generator" content="skedia playground"'
const openTimeoutMs = 10_000
const buildTimeoutMs = 300_000

export const playground: Subcommand = {
  define: (command, choose) => {
    command
      .argument('[file]', 'the HTML file to write', 'playground.html')
      .action((file: string) => choose((shell) => writePlayground(shell, absolute(shell, file))))
  },
}

async function writePlayground(shell: Shell, path: string): Promise<number> {
  const files = createNodeFiles()
  const refusal = (found: string, cause?: unknown): CliError =>
    new CliError({
      code: 'E_USAGE',
      message: `cannot write the playground to ${path}`,
      found,
      fixes: [{ command: 'skedia playground other.html', why: 'choose another file' }],
      cause,
    })
  const page = await builtPage(shell, files)
  try {
    const existing = files.stat(path)
    if (existing && existing.type !== 'file') throw refusal('it exists, and is not a regular file')
    if (existing?.sizeBytes && !isPlayground(files, path)) throw refusal('it exists, and is not a playground')
    files.makeDirectory(path.slice(0, path.lastIndexOf('/')) || '/', { mode: 0o755 })
    files.write(path, page, { mode: 0o644 })
  } catch (error) {
    throw error instanceof FilesError ? refusal(messageOf(error), error) : error
  }
  shell.stdout.write(`file://${path.split('/').map(encodeURIComponent).join('/')}\n`)
  if (shell.stdout.isTty) await openInBrowser(shell, files, path)
  return exitCodes.ok
}

/** The package contains the page. A clone builds it here, because `npm start` does not need it. */
async function builtPage({ root, nodePath }: Shell, files: Files): Promise<string> {
  const setup = `${root}/tools/setup.mjs`
  if (files.exists(setup))
    await createNodeProcesses().run({
      command: nodePath,
      args: [setup, '--playground'],
      timeoutMs: buildTimeoutMs,
    })
  return files.readText(`${root}/dist/playground/playground.html`)
}

function isPlayground(files: Files, path: string): boolean {
  return files.readText(path).includes(marker)
}

/** Does nothing on a machine without a desktop, where `xdg-open` would start a browser for terminals. */
async function openInBrowser({ platform, env }: Shell, files: Files, path: string): Promise<void> {
  const hasDesktop = platform === 'darwin' || Boolean(env['DISPLAY'] || env['WAYLAND_DISPLAY'])
  const opener = platform === 'darwin' ? 'open' : 'xdg-open'
  if (!hasDesktop || !hasProgram(files, env, opener)) return
  // The opener may not return before the browser exits.
  await createNodeProcesses().run({
    command: 'sh',
    args: ['-c', '"$0" "$1" >/dev/null 2>&1 </dev/null &', opener, path],
    inheritsEnv: true,
    timeoutMs: openTimeoutMs,
  })
}
