/**
 * Importing tap adds `--no-warnings` to NODE_OPTIONS. This removes it, so that the processes that a test
 * starts print what a user would see. Import it after tap.
 */
const options = process.env['NODE_OPTIONS']
if (options !== undefined) process.env['NODE_OPTIONS'] = options.replaceAll('--no-warnings', '').trim()
