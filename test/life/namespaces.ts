/**
 * The hardware and kernel of a test machine: network, mount and PID namespaces, an ext4 disk in a loop file,
 * and a wall clock of its own. It has no route to the outside. Needs root.
 */
import { mkdtempSync, writeFileSync } from 'node:fs'
import { defined } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ChildProcess, ProcessResult } from '../../lib/platform/processes.ts'
import { diskDirectory, registryDirectory, userDirectory } from '../../harness/workloads/life/machine.ts'

/** Process 1. It first reads its pid from the host's /proc. */
const initScript = `
  read -r pid _ < /proc/self/stat
  mount -t proc proc /proc
  mount -t tmpfs -o mode=755 tmpfs /run
  mount -o loop,errors=remount-ro disk.img ${diskDirectory}
  mkdir -p ${diskDirectory}/log ${registryDirectory} ${userDirectory}
  mount --bind ${diskDirectory}/log /var/log
  ip link set lo up
  busybox httpd -p 127.0.0.1:5000 -h ${registryDirectory}
  "$@" > /dev/null 2>&1 &
  until [ -S tunnel.sock ]; do sleep 0.05; done
  echo "$pid"
  while :; do sleep 1000 & wait; done`

/**
 * EXT4_IOC_SHUTDOWN discards the data that is not yet on the disk. Process 1 is then killed at once, before
 * any other process can react.
 */
const powerCutScript = `
  my ($pid, $flag) = ($ARGV[0], pack('L', $ARGV[1]));
  open(my $disk, '<', "/proc/$pid/root${diskDirectory}") or die $!;
  ioctl($disk, 0x8004587d, $flag) or die $!;
  kill('KILL', $pid)`
/** A flag of EXT4_IOC_SHUTDOWN. If only the journal is flushed, new files exist afterwards but are empty. */
const flushesJournal = '1'
const flushesNothing = '2'

export class LifeNamespaces {
  readonly #platform: Platform
  readonly #scratch = mkdtempSync('/var/tmp/skedia-life-')
  #running: { readonly child: ChildProcess; readonly init: number } | undefined
  #offsetSeconds = 0
  #powerCuts = 0

  constructor(platform: Platform) {
    this.#platform = platform
  }

  /** Carries the observer's connections to the machine's loopback. */
  get tunnelSocket(): string {
    return `${this.#scratch}/tunnel.sock`
  }

  /** Where the observer sees the machine's files. @throws while it is off */
  get root(): string {
    return `/proc/${this.#init}/root`
  }

  get #init(): number {
    return defined(this.#running, 'a machine that is on').init
  }

  async install(): Promise<void> {
    const source = `${process.cwd()}/test/life/clock.c`
    await this.#onHost('cc', '-O2', '-shared', '-fPIC', '-o', 'clock.so', source)
    await this.#onHost('mkfs.ext4', '-q', '-m', '0', '-N', '40000', 'disk.img', '4G')
    writeFileSync(`${this.#scratch}/offset`, new BigInt64Array(1))
  }

  async boot(): Promise<void> {
    const { processes, files } = this.#platform
    files.remove(this.tunnelSocket)
    // Exit code 1 means that it has repaired something.
    await this.#onHost('sh', '-c', 'e2fsck -p disk.img; [ $? -le 1 ]')
    const unshare = ['unshare', '--net', '--mount', '--pid', '--fork', '--kill-child']
    const tunnel = [
      process.execPath,
      `${process.cwd()}/bin/skedia.js`,
      'tunnel',
      '--socket',
      this.tunnelSocket,
    ]
    const child = await processes.spawn({
      command: 'setpriv',
      args: ['--pdeathsig=KILL', ...unshare, 'sh', '-ec', initScript, 'init', ...tunnel],
      cwd: this.#scratch,
      env: this.#env,
    })
    const line = await new Promise<string>((resolve) => {
      child.onLine = resolve
      void child.exited.then(() => resolve('it has exited'))
    })
    if (!/^\d+$/.test(line)) throw new Error(`the machine does not boot: ${line}`)
    this.#running = { child, init: Number(line) }
  }

  /** Ends all processes, and resolves when the disk is unmounted. */
  async halt({ losesUnsynced }: { readonly losesUnsynced: boolean }): Promise<void> {
    if (this.#running === undefined) return
    const { child, init } = this.#running
    this.#running = undefined
    const flag = this.#powerCuts++ % 2 === 0 ? flushesJournal : flushesNothing
    if (losesUnsynced) await this.#onHost('perl', '-e', powerCutScript, `${init}`, flag)
    else this.#platform.processes.kill(init, 'SIGKILL')
    await child.exited
    while ((await this.#onHost('losetup', '--associated', 'disk.img')) !== '')
      await sleep(this.#platform.clock, 50)
  }

  async remove(): Promise<void> {
    await this.halt({ losesUnsynced: false })
    this.#platform.files.removeTree(this.#scratch)
  }

  stepClock(offsetMs: number): void {
    this.#offsetSeconds += Math.round(offsetMs / 1000)
    writeFileSync(`${this.#scratch}/offset`, BigInt64Array.of(BigInt(this.#offsetSeconds)), { flag: 'r+' })
  }

  /** Runs a program on the machine. @throws ProcessError, unless `allowFailure` covers it */
  async run(
    command: readonly string[],
    options?: { readonly allowFailure: boolean },
  ): Promise<ProcessResult> {
    return this.#platform.processes.run({
      command: 'nsenter',
      args: [`--target=${this.#init}`, '--net', '--mount', '--pid', ...command],
      env: this.#env,
      timeoutMs: 300_000,
      ...options,
    })
  }

  get #env(): Readonly<Record<string, string>> {
    return {
      PATH: `${process.env['PATH']}:/usr/sbin:/sbin`,
      HOME: userDirectory,
      LD_PRELOAD: `${this.#scratch}/clock.so`,
      CLOCK_OFFSET_FILE: `${this.#scratch}/offset`,
    }
  }

  async #onHost(command: string, ...args: readonly string[]): Promise<string> {
    return (await this.#platform.processes.run({ command, args, cwd: this.#scratch, timeoutMs: 60_000 }))
      .stdout
  }
}
