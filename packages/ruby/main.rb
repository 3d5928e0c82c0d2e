# Executes the main script. The module parses the command line and compiles the script, but lacks the
# functions that run it and that end the interpreter.
module WasiMain
  @handlers = []
  TracePoint.new(:script_compiled) do |trace|
    next unless trace.instruction_sequence.label == '<main>'

    trace.disable
    abort 'ruby: cannot run a script from stdin; name a file, or use -e' if $0 == '-'
    @source = trace.eval_script || File.read($0)
  end.enable

  class << self
    attr_reader :handlers

    def run
      return unless @source

      @status = 0
      path = File.exist?($0) ? File.expand_path($0) : $0
      guard { RubyVM::InstructionSequence.compile(program, $0, path).eval }
      ObjectSpace.each_object(IO) { |io| guard { io.flush } unless io.closed? || io.sync || io == STDIN }
      exit!(@status)
    end

    private

    # Runs a block, and then the handlers of `at_exit`, which see its exception in `$!`.
    def guard
      yield
      guard(&@handlers.pop) until @handlers.empty?
    rescue Exception => e
      @status = e.is_a?(SystemExit) ? e.status : 1
      guard(&@handlers.pop) until @handlers.empty?
      e.set_backtrace(e.backtrace.take_while { !it.start_with?(__FILE__) }) if e.backtrace && !e.frozen?
      $stderr.write(e.full_message) unless e.is_a?(SystemExit)
    end

    # Applies `-n` and `-p`, and replaces `BEGIN` and `END`.
    def program
      source = @source.dup
      first = ''
      if source.b.match?(/\b(BEGIN|END)\s*\{/)
        require 'prism'
        Prism.parse(source).value.statements.body.reverse_each do |node|
          next unless %i[pre_execution_node post_execution_node].include?(node.type)

          body = node.statements&.slice
          first = (node.type == :pre_execution_node ? "#{body};" : "at_exit { #{body} };") + first
          source.bytesplice(node.location.start_offset, node.location.length, '')
        end
      end
      # Only `-n` and `-p` define `Kernel#chomp`.
      return first + source unless Kernel.respond_to?(:chomp)

      "#{first}while gets(chomp: #{!!$-l}); #{'$F = $_.split;' if $-a}begin; #{source}\nend; #{'print' if $-p}; end"
    end
  end
end

module Kernel
  remove_method :at_exit
  singleton_class.remove_method :at_exit

  module_function def at_exit(&handler) = WasiMain.handlers.push(handler).last
end
