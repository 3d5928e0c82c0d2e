-- Uses the system layer from a directory whose parent has a hidden file `joined`.
local function write(name, mode, text) assert(assert(io.open(name, mode)):write(text):close()) end
local function read(name) local file <close> = assert(io.open(name)) return file:read('a') end

write('grün', 'w', 'long text')
write('grün', 'w', 'a\n')
write('grün', 'a', 'b\n')
assert(os.rename('grün', 'Grün') and read('Grün') == 'a\nb\n' and os.remove('Grün'))
write(os.tmpname(), 'w', 'a')
write('/dev/null', 'w', 'a')
assert(io.tmpfile():write('abc'):seek('end') == 3)
for _, name in ipairs({ '../joined', '..\\JOINED', 'C:/tëst/joined', '/tëst/joined', 'CON', 'a:stream' }) do
  assert(not io.open(name) and not io.open(name, 'w'), name)
end
assert(io.read() == 'piped' and os.clock() >= 0 and os.time(os.date('*t', 1e9)) == 1e9)
print('all is right')
os.exit(3)
