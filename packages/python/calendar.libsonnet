// A package that a Python script writes. The script reads its input as JSON from stdin.
function(assize, packages)
  assize.run({
    name: 'calendar',
    description: 'calendars of three years, written by a Python script',
    tool: packages.python.bare,
    args: ['/in/script'],
    inputs: { script: assize.source('calendar_pages.py') },
    stdin: { years: [1969, 2000, 2026] },
  })
