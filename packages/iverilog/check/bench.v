`timescale 1ns/1ns
module bench;
  reg clock = 0;
  wire [`WIDTH-1:0] count, gray;
  counter counter(clock, count);
  encoder encoder(count, gray);
  always #5 clock = !clock;
  initial begin
    $dumpfile("/out/bench.vcd");
    $dumpvars(1, bench);
    #60 $display("time %0t: count %d, gray %b, root %.3f", $time, count, gray, $sqrt(count));
    $finish;
  end
endmodule
