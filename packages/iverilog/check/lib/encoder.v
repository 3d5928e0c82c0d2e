`timescale 1ns/1ns
module encoder(input [`WIDTH-1:0] binary, output [`WIDTH-1:0] gray);
  assign gray = binary ^ (binary >> 1);
endmodule
