/** A reader who types the manual's commands into a new terminal, exactly as they are printed. */
import { homedir } from 'node:os'
import type { Test } from 'tap'
import { installClinic } from '../../../lib/platform/node/profiling/clinic.ts'
import { commandsOf } from '../manual.ts'
import { Terminal } from './terminal.ts'

/**
 * The behaviour of commands that a page describes only in prose. Each pattern selects the command lines that
 * it matches.
 */
export interface Prose {
  readonly skipped?: RegExp
  /** Commands that keep running. The reader continues once the second pattern matches their output. */
  readonly running?: readonly [RegExp, RegExp]
  /** Commands that end with exit code 1. */
  readonly failing?: RegExp
}

export class ManualReader {
  readonly terminal = new Terminal()
  /** The lines that export variables. Every command has a shell of its own, so they are repeated. */
  readonly #prelude = [
    `export XDG_CACHE_HOME='${process.env['XDG_CACHE_HOME'] || `${homedir()}/.cache`}'`,
    'export HOME="$PWD" npm_config_update_notifier=false',
    'unset KUBECONFIG XDG_STATE_HOME',
  ]

  async open(t: Test): Promise<void> {
    await Promise.all([this.terminal.install('npm'), installClinic('flame', (text) => t.comment(text))])
    await this.terminal.isolate()
  }

  /** @throws if it fails */
  run(script: string): Promise<string> {
    return this.terminal.run([...this.#prelude, script].join('\n'))
  }

  /** Repeats `script` until its output matches. */
  waitFor(script: string, expected: RegExp): Promise<string> {
    return this.terminal.waitFor([...this.#prelude, script].join('\n'), expected)
  }

  /** Runs the commands of one section, and returns all their output. @throws if one fails */
  async follow(page: string, heading: string, { skipped, running, failing }: Prose = {}): Promise<string> {
    const outputs: string[] = []
    let earlier = ''
    for (const line of commandsOf(page, heading).filter((one) => !skipped?.test(one))) {
      if (line.startsWith('export ')) this.#prelude.push(line)
      else if (/^(cd |\w+=)/.test(line)) earlier += `${line}\n`
      else if (running?.[0].test(line)) outputs.push(await this.#start(earlier + line, running[1]))
      else
        outputs.push(
          await this.run(
            earlier + (failing?.test(line) ? `code=0; (${line}\n) || code=$?; [ $code = 1 ]` : line),
          ),
        )
    }
    return outputs.join('\n')
  }

  /** Stops the commands that keep running. */
  async interrupt(): Promise<void> {
    await this.run('touch ~/groups; for id in $(cat ~/groups); do kill -TERM -$id || true; done; rm ~/groups')
  }

  async close(): Promise<void> {
    await this.interrupt()
      .then(() => this.run('skedia down --all --purge'))
      .finally(() => this.terminal.close())
  }

  async #start(line: string, ready: RegExp): Promise<string> {
    const script = line.replaceAll("'", `'\\''`)
    await this.run(`setsid sh -c '${script}' > ~/output 2>&1 < /dev/null & echo $! >> ~/groups`)
    return await this.waitFor('cat ~/output', ready)
  }
}
